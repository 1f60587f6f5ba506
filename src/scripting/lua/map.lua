-- mix.map.update reads a key, computes its next value, and starts again if another writer changed the key meanwhile.
local get, set, remove = mix.map.get, mix.map.set, mix.map.remove
local type, error = type, error

-- Each conflict means that another write succeeded, so this many simultaneous updates of one key all succeed.
local MAX_ATTEMPTS = 100

local function check(value, position, expected)
  if type(value) == expected or (expected == "string" and type(value) == "number") then return end
  error("bad argument #" .. position .. " to 'update' (" .. expected .. " expected, got " .. type(value) .. ")", 3)
end

function mix.map.update(channel, key, fn, extra)
  check(channel, 1, "string")
  check(key, 2, "string")
  check(fn, 3, "function")
  check(extra, 4, "nil")
  for _ = 1, MAX_ATTEMPTS do
    local map, err, code = get(channel, { key = key })
    if not map then return nil, err, code, "refused" end
    local old = map.entries[1] or {}
    local data, data_type = fn(old.data, old.type)
    if data == nil or (data == false and not old.data) then
      local reason = data == nil and "declined" or "key_not_found"
      return { applied = false, duplicate = false, reason = reason, position = map.position }
    end
    local condition = old.data and { if_unchanged_since = map.position } or { only = "new" }
    local result, outcome
    if data == false then
      result, err, code, outcome = remove(channel, key, condition)
    elseif type(data) == "string" or type(data) == "number" then
      result, err, code, outcome = set(channel, key, data, data_type or old.type, condition)
    else
      error("mix.map.update: the function must return a string, false or nil, not a " .. type(data), 2)
    end
    -- A failed write may still take effect, so it must not be repeated.
    if not result then return nil, err, code, outcome end
    if result.applied then return result end
  end
  return nil, "other writers changed the key " .. key .. " of " .. channel .. " during each of " .. MAX_ATTEMPTS .. " attempts", "conflict"
end
