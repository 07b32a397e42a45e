# Each part of `.ci/run full` as a job. It runs once a week, and wheels.yml calls it before a release.
name: full
on:
  schedule:
    - cron: "17 2 * * 1"
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: |
          parts=$(.ci/run full --list | jq -Rcn '[inputs | split(" ")[0]] | unique')
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.part }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: debian:12
      # The tests make network namespaces and firewall rules.
      options: --privileged
    steps:
      - run: apt-get update && apt-get install -y git ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0      # the tests build earlier releases
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run full ${{ matrix.part }}
