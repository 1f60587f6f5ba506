-- mix.map.update. The calls for one key share their reads and writes (update-batcher.ts). A function that yields would
-- delay the others, so its call leaves the batch, and reads and writes on its own.
local host = ...
local get, set, remove = mix.map.get, mix.map.set, mix.map.remove
local type, error, setmetatable = type, error, setmetatable

local MAX_ATTEMPTS = 100
local Lock = { __close = function(lock) host.unlock(lock.ticket) end }

local function check(value, position, expected)
  if type(value) == expected or (expected == "string" and type(value) == "number") then return end
  error("bad argument #" .. position .. " to 'update' (" .. expected .. " expected, got " .. type(value) .. ")", 3)
end

local function compute(fn, old, old_type)
  local data, data_type = fn(old, old_type)
  if data and type(data) ~= "string" and type(data) ~= "number" then
    error("mix.map.update: the function must return a string, false or nil, not a " .. type(data), 3)
  end
  return data, data_type or old_type
end

-- Replaces the value `old`, which was read at `position`. Returns false after a conflict.
local function write(channel, key, position, old, data, data_type)
  if data == nil or (data == false and not old) then
    return { applied = false, duplicate = false, reason = data == nil and "declined" or "key_not_found", position = position }
  end
  local condition = old and { if_unchanged_since = position } or { only = "new" }
  local result, err, code, outcome
  if data then
    result, err, code, outcome = set(channel, key, data, data_type, condition)
  else
    result, err, code, outcome = remove(channel, key, condition)
  end
  -- A failed write may still take effect, so it must not be repeated.
  if not result then return nil, err, code, outcome end
  return result.applied and result
end

-- Repeats the update for as long as the result of the last write is false.
local function retry_alone(channel, key, fn, result, err, code, outcome)
  for _ = 2, MAX_ATTEMPTS do
    if result ~= false then break end
    local _ <close> = setmetatable({ ticket = host.lock(channel .. "\0" .. key) }, Lock)
    local map, read_error, read_code = get(channel, { key = key })
    if not map then return nil, read_error, read_code, "refused" end
    local old = map.entries[1] or {}
    result, err, code, outcome = write(channel, key, map.position, old.data, compute(fn, old.data, old.type))
  end
  if result then return result end
  if result == nil then return nil, err, code, outcome end
  return nil, "other writers changed the key " .. key .. " of " .. channel .. " during each of " .. MAX_ATTEMPTS .. " attempts", "conflict"
end

-- Handles the results of host.enqueue and host.propose.
local function take_turn(channel, key, fn, ...)
  local turn, old, old_type, position = ...
  if type(turn) ~= "number" then return ... end
  local data, data_type = compute(fn, old, old_type)
  if host.is_current(turn) then return take_turn(channel, key, fn, host.propose(data, data_type)) end
  if not position then return retry_alone(channel, key, fn, false) end
  return retry_alone(channel, key, fn, write(channel, key, position, old, data, data_type))
end

function mix.map.update(channel, key, fn, extra)
  check(channel, 1, "string")
  check(key, 2, "string")
  check(fn, 3, "function")
  check(extra, 4, "nil")
  return take_turn(channel, key, fn, host.enqueue(channel, key))
end
