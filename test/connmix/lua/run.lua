-- Runs each message as Lua code and responds with the results as text.
local function show(value)
    if type(value) ~= "table" then
        return tostring(value)
    end
    return (mix.json_encode(value))
end

function on_message(msg)
    local conn = mix.websocket()
    local run, problem = loadstring(msg["data"], "=row")
    if run == nil then
        conn:send("error " .. problem)
        return
    end
    local results = { pcall(run) }
    local words = {}
    for i = 2, table.maxn(results) do
        words[#words + 1] = show(results[i])
    end
    conn:send((results[1] and "" or "error ") .. table.concat(words, " "))
end
