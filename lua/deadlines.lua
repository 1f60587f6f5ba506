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
local MAX_CONFLICTS = 100
local ATTEMPT = setmetatable({}, { __close = host.close })
local CHANGE = setmetatable({}, { __close = host.end_change })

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
  local name, json, key = host.claim(channel)
  if not name then return end

  local result, second, third = handler(name, mix.json_decode(json), key)
  local err = error_of(result, second, third)
  if err == nil then
    local again = type(result) == "table" and result.again or nil
    if again then check_seconds(again, "again") end
    err = host.finish(again)
  end
  if err ~= nil then error(("the deadline %s of %s failed and will be retried: %s"):format(name, channel, tostring(err)), 0) end
end

-- Returns true if an attempt of the stored deadline has begun.
local function has_started(value)
  local _, attempts = host.decode(value or "")
  return attempts ~= nil and attempts > 0
end

-- Returns the reason why the option `only` forbids replacing the value `old`, or nil.
local function refusal(only, old)
  if only == "new" then return old and "key_exists" or nil end
  if only and not old then return "key_not_found" end
  if only == "waiting" and has_started(old) then return "started" end
end

-- Replaces a deadline with `value`, or removes it if that is false. The write depends on the value that was read, so
-- no attempt can begin unnoticed in between.
local function replace(channel, name, value, only)
  local started, reason
  local result, err, code, outcome = mix.map.update(channel, name, function(old)
    started, reason = has_started(old), refusal(only, old)
    if not reason then return value, "text" end
  end)
  if not result then return nil, err, code, outcome end
  result.started, result.reason = started, reason or result.reason
  return result
end

-- Like `replace`, for the options of mix.map.set that mix.map.update lacks.
local function replace_with_options(channel, name, value, options)
  for _ = 1, MAX_CONFLICTS do
    local map, read_error, read_code = mix.map.get(channel, { key = name })
    if not map then return nil, read_error, read_code, "refused" end
    local old = map.entries[1] and map.entries[1].data
    local write = {}
    for option, setting in pairs(options) do write[option] = setting end
    if options.only == "waiting" then
      if has_started(old) then
        return { applied = false, duplicate = false, started = true, reason = "started", position = map.position }
      end
      write.only = "exists"
    end
    local has_own_condition = options.if_unchanged_since or options.as_client or refusal(options.only, old)
    if not has_own_condition then
      write.only, write.if_unchanged_since = not old and "new" or nil, old and map.position
    end
    local result, err, code, outcome = mix.map.set(channel, name, value, "text", write)
    if not result then return nil, err, code, outcome end
    result.started = not result.duplicate and has_started(old)
    if has_own_condition or result.applied or result.reason == "version" then return result end
  end
  return nil, ("other writers changed the deadline %s during each of %d attempts"):format(name, MAX_CONFLICTS), "conflict"
end

local function change_in_turn(channel, name, value, only, options)
  local _ <close> = CHANGE
  host.begin_change(channel, name, options)
  if options then return replace_with_options(channel, name, value, options) end
  return replace(channel, name, value, only)
end

local function rethrow(ok, ...)
  if not ok then error((...), 0) end
  return ...
end

-- Changes a deadline after the script's earlier changes of it. The pcall ends the turn after an error in a coroutine,
-- which does not close its variables.
local function change(...)
  return rethrow(pcall(change_in_turn, ...))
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
  assert(mix.timer.every(POLL_SECONDS, function() start(host.poll(channel)) end))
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
    for option in pairs(options or {}) do
      if option ~= "only" then return change(channel, name, value, only, options) end
    end
    return change(channel, name, value, only)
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
    return change(channel, name, false)
  end

  return deadlines
end
