-- Named deadlines that survive script reloads and node failures (docs/reference/lua.md#the-deadlines-module).
--
--   local auctions = require("deadlines")("deadlines:auctions", function(name, data, key) … end)
--   auctions.set("lot-7", 60, { room = "hall" })
--
-- Each deadline is a key of a map, which every node polls. A node claims a due deadline by postponing it with a
-- conditional write, runs the handler, and then removes the key. If the handler or its node fails, the deadline
-- becomes due again.

local host = mix.deadlines
local POLL_SECONDS = 1
local MAX_SECONDS = 1000000000
local ATTEMPT = setmetatable({}, { __close = host.close })

local function check_seconds(seconds, name)
  if type(seconds) == "number" and math.abs(seconds) <= MAX_SECONDS then return end
  error(("deadlines: %s must be a number of seconds up to %d, not %s"):format(name, MAX_SECONDS, tostring(seconds)), 3)
end

-- Returns the error among a handler's results, or nil. Most functions fail with `nil, err`, but mix.mesh.publish fails
-- with `0, 0, err`, and mix.mesh.publish_nowait with `err` alone.
local function error_of(first, second, third)
  if not first then return second end
  if type(first) == "number" and type(second) == "number" and type(third) == "string" then return third end
  if first == host.publish_error() then return first end
end

-- Runs the handler of the next due deadline, unless another node is first.
local function run_next(channel, handler)
  local _ <close> = ATTEMPT
  local name, json, key, is_last = host.claim(channel)
  if not name then return end

  local result, second, third = handler(name, mix.json_decode(json), key)
  local err = error_of(result, second, third)
  if err == nil then
    local again = type(result) == "table" and result.again or nil
    if again then check_seconds(again, "again") end
    err = host.finish(again, result)
  end
  if err == nil then return end
  error(("the deadline %s of %s failed%s: %s"):format(name, channel, is_last and "" or " and will be retried", tostring(err)), 0)
end

return function(channel, handler, settings)
  if type(channel) ~= "string" or type(handler) ~= "function" then
    error("deadlines: expected the name of a map and a handler function", 2)
  end
  host.open(channel, settings)
  local run
  -- Each handler has its own callback, so that it cannot fail or delay the others.
  local function start(count)
    for _ = 1, count do mix.timer.after(0, run) end
  end
  -- An attempt that ends frees its own place, and can raise the limit for retries by one.
  local successors = setmetatable({}, { __close = function() start(math.min(host.unblocked(channel), 2)) end })
  run = function()
    local _ <close> = successors
    run_next(channel, handler)
  end
  -- Handlers act as the server, even if a client's callback has opened the map.
  assert(mix.access.as_server(mix.timer.every, POLL_SECONDS, function() start(host.poll(channel)) end))
  local deadlines = {}

  function deadlines.set(name, seconds, data, options)
    check_seconds(seconds, "the delay")
    if options ~= nil and type(options) ~= "table" then error("deadlines: the options must be a table", 2) end
    local only = options and options.only
    if only ~= nil and only ~= "new" and only ~= "exists" and only ~= "waiting" then
      return nil, 'the option only must be "new", "exists" or "waiting"'
    end
    local json, err = mix.json_encode(data == nil and mix.null or data)
    if not json then return nil, err end
    host.check_clock()
    local value = host.encode(seconds, json)
    if only ~= "waiting" then return host.set(channel, name, value, "text", options) end
    local write = {}
    for option, setting in pairs(options) do write[option] = setting end
    write.only = "exists"
    return host.set(channel, name, value, "text", write, true)
  end

  function deadlines.every(name, seconds)
    check_seconds(seconds, "the interval")
    if seconds < POLL_SECONDS then error("deadlines: the interval must be at least 1 second, not " .. seconds, 2) end
    host.every(channel, name, seconds)
  end

  function deadlines.get(name)
    if name == nil then error("deadlines: expected the name of a deadline", 2) end
    local map, err, code = mix.map.get(channel, { key = name })
    if not map then return nil, err, code end
    local at, attempts, json = host.decode(map.entries[1] and map.entries[1].data or "")
    return at and { at = at, attempts = attempts, data = (mix.json_decode(json)) }
  end

  function deadlines.cancel(name)
    -- A cancel must not overtake a `set` that waits for the clock.
    host.check_clock()
    return host.cancel(channel, name)
  end

  return deadlines
end
