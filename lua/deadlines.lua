-- Named deadlines that survive script reloads and node failures (docs/reference/lua.md#the-deadlines-module).
--
--   local auctions = require("deadlines")("deadlines:auctions", function(name, data, key) … end)
--   auctions.set("lot-7", 60, { room = "hall" })
--
-- Each deadline is a key of a map, which every node polls. A node claims a due deadline by postponing it with a
-- conditional write, runs the handler, and then removes the key. If the handler or its node fails, the deadline
-- becomes due again.

local POLL_SECONDS = 1
local MAX_STARTS_PER_POLL = 500
-- The longest delay is shorter than the default idempotency window, so that a retry is recognized as a duplicate.
local FIRST_RETRY_SECONDS, MAX_RETRY_SECONDS = 10, 160
local MAX_SECONDS = 1000000000

-- A value is JSON with a fixed order of fields, so that a poll need not decode the data. The padding keeps a claim
-- from enlarging the value, which a full map would refuse.
local FORMAT = '{"at":%d,"key":"%s","attempts":%9d,"data":%s}'
local PATTERN = '^{"at":(%d+),"key":"([%x-]+)","attempts": *(%d+),"data":()'

local function encode(seconds, key, attempts, json)
  return FORMAT:format(mix.now_ms() + math.ceil(seconds * 1000), key, attempts, json)
end

-- Returns nil for a missing value, and for one that this module did not write.
local function decode(value)
  local at, key, attempts, start = (value or ""):match(PATTERN)
  return at and { at = tonumber(at), key = key, attempts = tonumber(attempts), json = value:sub(start, -2) }
end

local function check_seconds(seconds, name)
  if type(seconds) == "number" and math.abs(seconds) <= MAX_SECONDS then return end
  error(("deadlines: %s must be a number of seconds up to %d, not %s"):format(name, MAX_SECONDS, tostring(seconds)), 3)
end

-- Runs the handler of a deadline that was due at `position`, unless another node is first. Returns an error or nil.
local function run(channel, handler, deadline, position)
  local name, key, json = deadline.name, deadline.key, deadline.json
  local retry_seconds = math.min(FIRST_RETRY_SECONDS * 2 ^ deadline.attempts, MAX_RETRY_SECONDS)
  local postponed = encode(retry_seconds, key, deadline.attempts + 1, json)
  local claim, claim_error = mix.map.set(channel, name, postponed, "text", { if_unchanged_since = position })
  if not claim or not claim.applied then return claim_error end

  local result, handler_error = handler(name, mix.json_decode(json), key)
  if not result and handler_error ~= nil then return tostring(handler_error) end
  local again = type(result) == "table" and result.again
  if again then check_seconds(again, "again") end

  local _, err = mix.map.update(channel, name, function(value)
    local current = decode(value)
    -- The deadline may have been moved or canceled while the handler ran.
    if not current or current.key ~= key then return nil end
    return again and encode(again, mix.uuid(), 0, json) or false
  end)
  return err
end

-- Returns the due deadlines with the oldest first, and the earliest time of any deadline.
local function find_due(entries)
  local now, due, earliest = mix.now_ms(), {}, math.huge
  for _, entry in ipairs(entries) do
    local deadline = decode(entry.data)
    if deadline then
      deadline.name, earliest = entry.key, math.min(earliest, deadline.at)
      if deadline.at <= now then due[#due + 1] = deadline end
    end
  end
  table.sort(due, function(a, b) return a.at < b.at end)
  return due, earliest
end

local function poller(channel, handler)
  local position, earliest, last_error = nil, 0, nil

  local function read(options)
    local map, err, code = mix.map.get(channel, options)
    -- A map is unavailable while its node starts or its leader changes, which the node reports itself.
    if err and err ~= last_error and code ~= "unavailable" then mix.log(mix.ERROR, "deadlines cannot run: " .. err) end
    last_error = err
    return map
  end

  return function()
    if mix.now_ms() < earliest then
      -- Reading any one key shows whether the map has changed.
      local probe = read { key = "-" }
      if not probe or probe.position == position then return end
    end
    local map = read()
    if not map then return end
    local due
    position, due, earliest = map.position, find_due(map.entries)
    local read_at = position
    for i = 1, math.min(#due, MAX_STARTS_PER_POLL) do
      local deadline = due[i]
      -- Each handler has its own callback, so that it cannot fail or delay the others.
      mix.timer.after(0, function()
        local err = run(channel, handler, deadline, read_at)
        if err then mix.log(mix.WARN, ("the deadline %s of %s failed and will be retried: %s"):format(deadline.name, channel, err)) end
      end)
    end
  end
end

return function(channel, handler)
  if type(channel) ~= "string" or type(handler) ~= "function" then
    error("deadlines: expected the name of a map and a handler function", 2)
  end
  assert(mix.timer.every(POLL_SECONDS, poller(channel, handler)))
  local deadlines = {}

  function deadlines.set(name, seconds, data, options)
    check_seconds(seconds, "the delay")
    local json, err = mix.json_encode(data == nil and mix.null or data)
    if not json then return nil, err end
    return mix.map.set(channel, name, encode(seconds, mix.uuid(), 0, json), "text", options)
  end

  function deadlines.get(name)
    if name == nil then error("deadlines: expected the name of a deadline", 2) end
    local map, err, code = mix.map.get(channel, { key = name })
    if not map then return nil, err, code end
    local deadline = decode(map.entries[1] and map.entries[1].data)
    return deadline and { at = deadline.at, attempts = deadline.attempts, data = (mix.json_decode(deadline.json)) }
  end

  function deadlines.cancel(name)
    return mix.map.remove(channel, name)
  end

  return deadlines
end
