-- wrk asks for the pages 1 to PAGES. Few of them are popular: their shares follow Zipf's law.
--     wrk ... -s zipf.lua URL -- PAGES COOKIE
-- COOKIE is empty, or a format for the number of the page.

local requests, up_to, sum = {}, {}, 0

function init(arguments)
    for page = 1, tonumber(arguments[1]) do
        local cookie = arguments[2] ~= "" and arguments[2]:format(page) or nil
        requests[page] = wrk.format("GET", "/" .. page, {Cookie = cookie})
        sum = sum + page ^ -0.9
        up_to[page] = sum
    end
    math.randomseed(os.time())
end

function request()
    local drawn, low, high = math.random() * sum, 1, #up_to
    while low < high do
        local middle = math.floor((low + high) / 2)
        if up_to[middle] < drawn then low = middle + 1 else high = middle end
    end
    return requests[low]
end

function done(summary, latency)
    local errors = summary.errors
    io.write(string.format('\n{"requests": %d, "us": %d, "p50_us": %d, "p99_us": %d, "failed": %d}\n',
        summary.requests, summary.duration, latency:percentile(50), latency:percentile(99),
        errors.connect + errors.read + errors.write + errors.status + errors.timeout))
end
