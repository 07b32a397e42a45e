// Runs http-tests/cache-tests against a proxy, and writes each test's kind, dependencies and result as JSON.
//
//   node run.mjs SUITE_FOLDER ORIGIN_PORT PROXY_URL OUTPUT_FILE
//
// This process is both the suite's client and its origin server. The proxy must forward to ORIGIN_PORT.
import { existsSync, writeFileSync } from 'node:fs'
import { Server } from 'node:http'
import { createRequire } from 'node:module'
import { join } from 'node:path'

const CONCURRENT_TESTS = 40

const [folder, originPort, proxyUrl, outputFile] = process.argv.slice(2)
// Editions after 0.4.5 keep their code in this folder, and bring their own `fetch`.
const isLaterEdition = existsSync(join(folder, 'test-engine'))
const engine = isLaterEdition ? join(folder, 'test-engine') : folder

// The suite has no setting for the address, and would listen on all interfaces.
async function startOriginOnLoopback () {
  const listen = Server.prototype.listen
  const listening = new Promise(resolve => {
    Server.prototype.listen = function () {
      return listen.call(this, { host: '127.0.0.1', port: Number(originPort) }, resolve)
    }
  })
  process.env.npm_config_protocol = 'http'
  process.env.npm_config_port = originPort
  process.env.npm_config_pidfile = `${outputFile}.pid`
  await import(join(engine, 'server/server.mjs'))
  await listening
}

async function resultsOf (groups) {
  const { runTests, getResults } = await import(join(engine, 'client/runner.mjs'))
  if (isLaterEdition) {
    await runTests(groups, false, proxyUrl, CONCURRENT_TESTS)
  } else {
    const fetch = createRequire(join(folder, 'package.json'))('node-fetch')
    await runTests(groups, fetch, false, proxyUrl, CONCURRENT_TESTS)
  }
  return getResults()
}

await startOriginOnLoopback()
const { default: groups } = await import(join(folder, 'tests/index.mjs'))
const results = await resultsOf(groups)
const report = {}
for (const test of groups.flatMap(group => group.tests)) {
  report[test.id] = {
    kind: test.kind ?? 'required',
    applies: !(test.browser_only || test.cdn_only),
    depends_on: test.depends_on ?? [],
    result: results[test.id] ?? ['Setup', 'it has not run']
  }
}
writeFileSync(outputFile, JSON.stringify(report))
process.exit(0)
