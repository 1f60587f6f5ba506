-- Builds the global table for scripts. It omits or replaces the standard functions that could reach the host or evade
-- the CPU limit.
--
-- This file runs once per VM and receives the host functions (sandbox.ts) and the strings.lua chunk. It returns a
-- function that creates a version's environment, and a function that points string methods at that version.
local host, make_strings = ...
local tick, enter, stopping, quick, WAIT = host.tick, host.enter, host.stopping, host.quick, host.wait_token
local type, next, select, error, rawget, rawset, rawlen = type, next, select, error, rawget, rawset, rawlen
local math_type, tointeger, tonumber, maxinteger, ult = math.type, math.tointeger, tonumber, math.maxinteger, math.ult
local pristine, metatable_of = _G, debug.getmetatable
local find, concat_list = string.find, table.concat

local function copy(from)
  local to = {}
  for key, value in next, from do to[key] = value end
  return to
end

local function bad_argument(position, name, expected, value, level)
  error("bad argument #" .. position .. " to '" .. name .. "' (" .. expected .. " expected, got "
    .. (value == nil and "no value" or type(value)) .. ")", level or 3)
end

-- Converts an argument as Lua's C functions do, which accept 2.0 and "2" for 2.
local function integer(position, name, value)
  if math_type(value) == "integer" then return value end
  local number = tonumber(value)
  if number == nil then bad_argument(position, name, "number", value, 4) end
  return tointeger(number) or error("bad argument #" .. position .. " to '" .. name .. "' (number has no integer representation)", 3)
end

local strings = make_strings(host, copy, bad_argument, integer)

-- Tables.

local sort, insert, remove, move = table.sort, table.insert, table.remove, table.move
local tables = copy(table)

local function less(a, b) return a < b end

-- Metamethods can make a C loop run for any length of time, and the CPU limit interrupts only Lua code.
local function is_virtual(list)
  local meta = metatable_of(list)
  return meta ~= nil and (rawget(meta, "__len") ~= nil or rawget(meta, "__index") ~= nil or rawget(meta, "__newindex") ~= nil)
end

local function length_of(list)
  return tointeger(tonumber(#list) or 0.5) or error("object length is not an integer", 3)
end

-- A comparison function written in Lua lets the CPU limit interrupt the sort.
function tables.sort(list, compare)
  if type(list) == "table" and rawlen(list) > 100 then tick() end
  if compare == nil and (type(list) ~= "table" or is_virtual(list) or #list > 5000 or not quick()) then compare = less end
  return sort(list, compare)
end

function tables.insert(list, ...)
  if type(list) == "table" and select("#", ...) == 2 then
    if is_virtual(list) then
      local length, position, value = length_of(list), ...
      position = integer(2, "insert", position)
      if not ult(position - 1, length + 1) then error("bad argument #2 to 'insert' (position out of bounds)", 2) end
      for i = length, position, -1 do list[i + 1] = list[i] end
      list[position] = value
      return
    end
    if #list > 1000 then tick() end
  end
  return insert(list, ...)
end

function tables.remove(list, position)
  if type(list) == "table" and position ~= nil then
    if is_virtual(list) then
      local length = length_of(list)
      position = integer(2, "remove", position)
      if position ~= length and ult(length, position - 1) then error("bad argument #2 to 'remove' (position out of bounds)", 2) end
      local value = list[position]
      for i = position, length - 1 do list[i] = list[i + 1] end
      list[position < length and length or position] = nil
      return value
    end
    if #list > 1000 then tick() end
  end
  return remove(list, position)
end

function tables.move(from, first, last, to, into)
  first, last, to = integer(2, "move", first), integer(3, "move", last), integer(4, "move", to)
  if last < first or ult(last - first, 1000) then return move(from, first, last, to, into) end
  -- An empty move checks the types of both tables.
  local target = move(from, 1, 0, 1, into)
  if first <= 0 and last >= maxinteger + first then error("bad argument #3 to 'move' (too many elements to move)", 2) end
  if to > maxinteger - (last - first) then error("bad argument #4 to 'move' (destination wrap around)", 2) end
  if to > last or to <= first or target ~= from then
    for i = 0, last - first do target[to + i] = from[first + i] end
  else
    for i = last - first, 0, -1 do target[to + i] = from[first + i] end
  end
  return target
end

function tables.concat(list, separator, first, last)
  if type(list) ~= "table" or not is_virtual(list) then
    if type(list) == "table" and rawlen(list) > 1000 then tick() end
    return concat_list(list, separator, first, last)
  end
  local length, plain = length_of(list), {}
  first = first == nil and 1 or integer(3, "concat", first)
  last = last == nil and length or integer(4, "concat", last)
  for i = first, last do
    local value = list[i]
    plain[i] = value
    -- The C function reports the invalid value.
    if type(value) ~= "string" and type(value) ~= "number" then break end
  end
  return concat_list(plain, separator, first, last)
end

-- Coroutines. An asynchronous call inside one suspends the whole callback.

local create, resume, yield, running, close = coroutine.create, coroutine.resume, coroutine.yield, coroutine.running, coroutine.close
local coroutines = copy(coroutine)
-- Coroutines that scripts created. Only the scheduler may resume a callback's own coroutine.
local script_coroutines = setmetatable({}, { __mode = "k" })
local resume_tracked

local function pump(co, self, ok, token, ...)
  if ok and token == WAIT then return resume_tracked(co, self, yield(WAIT)) end
  enter(self)
  return ok, token, ...
end

resume_tracked = function(co, self, ...)
  enter(co)
  return pump(co, self, resume(co, ...))
end

function coroutines.create(f)
  if type(f) ~= "function" then bad_argument(1, "create", "function", f) end
  local co = create(f)
  script_coroutines[co] = true
  return co
end

function coroutines.resume(co, ...)
  if type(co) ~= "thread" then bad_argument(1, "resume", "coroutine", co) end
  if not script_coroutines[co] then return false, "cannot resume a callback" end
  return resume_tracked(co, running(), ...)
end

-- __close handlers run on the coroutine being closed, so the CPU limit must track it.
local function close_tracked(co, self)
  enter(co)
  local ok, err = close(co)
  enter(self)
  return ok, err
end

local function unwrap(co, ok, ...)
  if ok then return ... end
  close_tracked(co, running())
  error((...), 0)
end

function coroutines.wrap(f)
  if type(f) ~= "function" then bad_argument(1, "wrap", "function", f) end
  local co = create(f)
  script_coroutines[co] = true
  return function(...) return unwrap(co, resume_tracked(co, running(), ...)) end
end

function coroutines.close(co)
  if type(co) ~= "thread" then bad_argument(1, "close", "coroutine", co) end
  if not script_coroutines[co] then error("cannot close a callback", 2) end
  return close_tracked(co, running())
end

-- Base functions.

local getmetatable, raw_setmetatable, raw_xpcall, raw_load = getmetatable, setmetatable, xpcall, load

-- The CPU limit cannot interrupt a finalizer, so __gc on tables is ignored, as in Lua 5.1.
local function set_metatable(t, meta)
  if type(meta) == "table" then
    local finalizer = rawget(meta, "__gc")
    if finalizer ~= nil then
      rawset(meta, "__gc", nil)
      raw_setmetatable(t, meta)
      rawset(meta, "__gc", finalizer)
      return t
    end
  end
  return raw_setmetatable(t, meta)
end

-- Arrays from the host share a metatable that makes them encode as [] when empty (stack.ts). It stays hidden while an array has
-- elements, so that a script which extends the metatable of one array does not change all of them.
local function get_metatable(...)
  local meta = getmetatable(...)
  if type(meta) == "table" and rawget(meta, "__lumesh_array") and type((...)) == "table" and next((...)) ~= nil then return nil end
  return meta
end

-- The CPU limit's hook is disabled while its error is being handled, so the message handler of a stopped callback is
-- skipped.
local function x_pcall(f, handler, ...)
  if type(handler) ~= "function" then bad_argument(2, "xpcall", "function", handler) end
  return raw_xpcall(f, function(err)
    if stopping() then return err end
    return handler(err)
  end, ...)
end

local MAX_SOURCE_BYTES = 1024 * 1024

local function load_in(env)
  return function(chunk, name, mode, chunk_env)
    if type(chunk) == "function" then
      local parts, size = {}, 0
      while true do
        local part = chunk()
        if part == nil or part == "" then break end
        if type(part) ~= "string" then return nil, "reader function must return a string" end
        size = size + #part
        if size > MAX_SOURCE_BYTES then return nil, "chunk is larger than 1 MB" end
        parts[#parts + 1] = part
      end
      chunk, name = concat_list(parts), name or "=(load)"
    end
    if type(chunk) ~= "string" then bad_argument(1, "load", "string", chunk) end
    if #chunk > MAX_SOURCE_BYTES then return nil, "chunk is larger than 1 MB" end
    if #chunk > 1000 then tick() end
    if mode ~= nil and not find(mode, "t", 1, true) then return nil, "attempt to load a text chunk (mode is '" .. mode .. "')" end
    if chunk_env == nil then chunk_env = env end
    return raw_load(chunk, name or chunk, "t", chunk_env)
  end
end

local BASE = { "assert", "error", "ipairs", "next", "pairs", "pcall", "rawequal", "rawget", "rawlen", "rawset",
  "select", "tonumber", "tostring", "type", "_VERSION" }

local string_metatable = metatable_of("")
string_metatable.__metatable = false
-- The `string` table of each version. An old version's table lives as long as one of its callbacks is suspended.
local strings_of = setmetatable({}, { __mode = "v" })

local function make(version)
  local env = {}
  for i = 1, #BASE do env[BASE[i]] = pristine[BASE[i]] end
  env._G = env
  env.getmetatable, env.setmetatable, env.xpcall, env.load = get_metatable, set_metatable, x_pcall, load_in(env)
  env.collectgarbage = function(what)
    if what == "count" then return pristine.collectgarbage("count") end
    return 0
  end
  env.string, env.table, env.coroutine = copy(strings), copy(tables), copy(coroutines)
  env.math, env.utf8, env.debug = copy(math), copy(utf8), copy(debug)
  strings_of[version] = env.string
  return env
end

-- Lets ("x"):name() find the functions that this version added to its `string` table.
local function activate(version)
  string_metatable.__index = strings_of[version] or strings
end

return make, activate
