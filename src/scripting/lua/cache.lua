-- The `cache` module (docs/reference/lua.md#the-cache-module). The entries stay in the VM, so they count toward its
-- memory limit. lua-api/cache.ts tracks the loads in progress and suspends the callbacks that wait for them.
local host = ...
local type, error, setmetatable, now_ms = type, error, setmetatable, mix.now_ms
local tostring, tonumber, tointeger, format = tostring, tonumber, math.tointeger, string.format
local running, status = coroutine.running, coroutine.status

-- The CPU or memory limit can stop a callback before it removes its load, so a load is referenced only weakly.
local WEAK_VALUES = { __mode = "v" }
local LOAD = {
  __close = function(load, raised)
    if raised ~= nil then load.err = raised end
    host.finish(load.id)
  end,
}

-- Returns a key as text, because an ID is often a number in JSON and a string in a token or a channel name.
local function text_of(key, name)
  if type(key) == "string" then return key end
  if type(key) == "number" and key == key then
    local text = tostring(tointeger(key) or key)
    -- tostring rounds a float to 14 digits, which could merge two keys.
    return tonumber(text) == key and text or format("%.17g", key)
  end
  local got = type(key) == "number" and "NaN" or type(key)
  local hint = got == "table" and "; call it with a dot instead of a colon" or ""
  error("bad argument #1 to '" .. name .. "' (string or number expected, got " .. got .. hint .. ")", 3)
end

-- Returns a lifetime in milliseconds, or nil if there is none.
local function ms_of(seconds, name)
  if seconds == nil then return nil end
  if type(seconds) == "number" and seconds > 0 then return seconds * 1000.0 end
  local got = type(seconds) == "number" and tostring(seconds) or type(seconds)
  error("bad argument #3 to '" .. name .. "' (positive number of seconds expected, got " .. got .. ")", 3)
end

local function is_failure(value, err)
  return value == nil or (value == false and err ~= nil)
end

local function unlink(entry)
  entry.newer.older, entry.older.newer = entry.older, entry.newer
end

local function is_running(load)
  return load ~= nil and host.is_running(load.id) and status(load.coroutine) ~= "dead"
end

-- Waits for the load of another callback, and returns its results.
local function join(load, wait_ms)
  if host.would_deadlock(load.id) then
    error("cache: a load function needs its own key, directly or through another load, so it could never finish", 3)
  end
  local problem = host.wait(load.id, wait_ms)
  if load.has_returned or load.err ~= nil then return load.value, load.err, load.code end
  return nil, problem
end

local function new(options)
  local max_keys, ttl_ms, wait_ms = host.read_options(options)
  -- The entries form a circular list in the order of their last use. `head.older` is the most recent one.
  local entries, count, head, loads
  -- True during a change of the list. If a limit interrupts the change, the next call empties the cache.
  local is_changing
  local cache = {}

  local function clear()
    is_changing = true
    entries, count, head, loads = {}, 0, {}, setmetatable({}, WEAK_VALUES)
    head.newer, head.older = head, head
    is_changing = false
  end

  local function link(entry)
    entry.newer, entry.older = head, head.older
    head.older.newer, head.older = entry, entry
  end

  local function remove(entry)
    unlink(entry)
    entries[entry.key], count = nil, count - 1
  end

  -- Replaces or removes a value. A load of the key that is in progress will not be stored.
  local function store(key, value, lifetime_ms)
    if is_changing then clear() end
    is_changing = true
    loads[key] = nil
    if entries[key] then remove(entries[key]) end
    if value ~= nil then
      if count == max_keys then remove(head.newer) end
      local entry = { key = key, value = value, stored_at = now_ms(), ttl_ms = lifetime_ms }
      link(entry)
      entries[key], count = entry, count + 1
    end
    is_changing = false
  end

  local function lookup(key)
    if is_changing then clear() end
    local entry = entries[key]
    if not entry then return nil end
    -- A negative age means that the clock was set back, which must not extend the lifetime.
    local age = now_ms() - entry.stored_at
    local is_fresh = age >= 0 and age < (entry.ttl_ms or ttl_ms)
    is_changing = true
    if is_fresh then
      unlink(entry)
      link(entry)
    else
      remove(entry)
    end
    is_changing = false
    if is_fresh then return entry.value end
  end

  local function run(key, fn, argument, lifetime_ms)
    local load <close> = setmetatable({ id = host.begin(), coroutine = running() }, LOAD)
    loads[key] = load
    local value, err, code = fn(argument)
    load.value, load.err, load.code = value, err, code
    load.has_returned = true
    if loads[key] == load and not is_failure(value, err) then store(key, value, lifetime_ms) end
    return value, err, code
  end

  function cache.get(key, load, seconds)
    local text, lifetime_ms = text_of(key, "get"), ms_of(seconds, "get")
    if load ~= nil and type(load) ~= "function" then
      error("bad argument #2 to 'get' (function expected, got " .. type(load) .. ")", 2)
    end
    local value = lookup(text)
    if value ~= nil or load == nil then return value end
    local current = loads[text]
    local err, code
    if is_running(current) then
      value, err, code = join(current, wait_ms)
    else
      value, err, code = run(text, load, key, lifetime_ms)
    end
    if is_failure(value, err) then return value, err, code end
    return value
  end

  function cache.set(key, value, seconds)
    -- `set(key, fetch())` passes `nil, err` after a failure, which removes the value.
    store(text_of(key, "set"), value, value ~= nil and ms_of(seconds, "set") or nil)
  end

  function cache.delete(key)
    store(text_of(key, "delete"), nil)
  end

  function cache.clear()
    clear()
  end

  clear()
  return cache
end

-- require.lua takes this table, and uses it only for names that no searcher finds.
package = package or {}
package.fallbacks = { cache = new }
