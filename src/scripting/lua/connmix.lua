-- The `connmix` dialect. It restores functions that Lua 5.4 removed, and truncates fractional arguments as Lua 5.1 does
-- where 5.4 requires an integer. It runs after lua51.lua.
local type, select, error, pcall, next, tonumber = type, select, error, pcall, next, tonumber
local setmetatable, getmetatable = setmetatable, getmetatable
local math_type, floor, ceil, tointeger = math.type, math.floor, math.ceil, math.tointeger
local globals, unpack_list, setfenv = _G, table.unpack, setfenv
local gmatch, gsub, match, find = string.gmatch, string.gsub, string.match, string.find

-- Numbers.

-- Truncates toward zero, like a C cast. Other values are returned unchanged, so that the wrapped function reports the
-- error.
local function truncate(n)
  if math_type(n) ~= "float" then
    if type(n) ~= "string" then return n end
    n = tonumber(n) or n
    if math_type(n) ~= "float" then return n end
  end
  return tointeger(n >= 0 and floor(n) or ceil(n)) or n
end

local function has_fraction(n)
  return math_type(n) == "float" and n % 1 ~= 0
end

local sub, byte, rep, char, format = string.sub, string.byte, string.rep, string.char, string.format

function string.sub(s, i, j)
  if math_type(i) == "float" then i = truncate(i) end
  if math_type(j) == "float" then j = truncate(j) end
  return sub(s, i, j)
end

function string.byte(s, i, j)
  if math_type(i) == "float" then i = truncate(i) end
  if math_type(j) == "float" then j = truncate(j) end
  return byte(s, i, j)
end

function string.rep(s, n, separator)
  if math_type(n) == "float" then n = truncate(n) end
  return rep(s, n, separator)
end

local function call_truncated(f, ...)
  local list = { ... }
  for i = 1, select("#", ...) do list[i] = truncate(list[i]) end
  return f(unpack_list(list, 1, select("#", ...)))
end

-- Returns true if any argument has a fractional part. This avoids allocating a table in the common case.
local function any_fraction(...)
  for i = 1, select("#", ...) do
    if has_fraction((select(i, ...))) then return true end
  end
  return false
end

-- Uses only the low byte of each number.
function string.char(...)
  local list = { ... }
  for i = 1, #list do
    local n = truncate(list[i])
    if math_type(n) == "integer" then n = n & 255 end
    list[i] = n
  end
  return char(unpack_list(list))
end

local random, seed = math.random, math.randomseed
function math.random(...)
  if any_fraction(...) then return call_truncated(random, ...) end
  return random(...)
end

function math.randomseed(...) return call_truncated(seed, ...) end

-- math.max and math.min convert numeric strings to numbers.
for _, name in next, { "max", "min" } do
  local choose = math[name]
  local function choose_numeric(a, b, ...)
    if type(a) == "string" then a = tonumber(a) or a end
    if b == nil then return choose(a) end
    if type(b) == "string" then b = tonumber(b) or b end
    if ... == nil then return choose(a, b) end
    return choose_numeric(choose(a, b), ...)
  end
  math[name] = choose_numeric
end

-- tonumber(n, base) also accepts a value that is already a number.
function globals.tonumber(v, base)
  if base == nil then return tonumber(v) end
  return math_type(v) and v or tonumber(v, base)
end

local INTEGER = { d = true, i = true, o = true, x = true, X = true, c = true, u = true }

-- Truncates the arguments of integer conversions such as "%d".
local function format_truncated(text, ...)
  local list, at = { ... }, 0
  for conversion in gmatch(gsub(text, "%%%%", ""), "%%[-+ #0]*%d*%.?%d*(%a)") do
    at = at + 1
    if INTEGER[conversion] then list[at] = truncate(list[at]) end
  end
  return format(text, unpack_list(list, 1, select("#", ...)))
end

function string.format(text, ...)
  for i = 1, select("#", ...) do
    local value = select(i, ...)
    if has_fraction(value) or type(value) == "string" and has_fraction(tonumber(value)) then
      return format_truncated(text, ...)
    end
  end
  return format(text, ...)
end

-- Patterns.

-- In this dialect, a "%" in a replacement is literal unless a digit or another "%" follows it.
local function escape_percent(c)
  if c == "" or find(c, "[^%d%%]") then return "%%" .. c end
end
local cached_replacement, cached_escaped

function string.gsub(s, pattern, replacement, limit)
  if type(replacement) == "string" then
    if replacement ~= cached_replacement then
      cached_replacement, cached_escaped = replacement, gsub(replacement, "%%(.?)", escape_percent)
    end
    replacement = cached_escaped
  end
  return gsub(s, pattern, replacement, limit)
end

-- An anchored pattern matches at most once. Lua 5.4 would treat the "^" as a literal character.
function string.gmatch(s, pattern, ...)
  if type(pattern) ~= "string" or byte(pattern) ~= 94 then return gmatch(s, pattern, ...) end
  local ended = false
  return function()
    if ended then return nil end
    ended = true
    return match(s, pattern)
  end
end
string.gfind = string.gmatch

-- Tables.

local insert, remove, concat, sort = table.insert, table.remove, table.concat, table.sort

-- An out-of-range position simply assigns the value to that key.
function table.insert(t, ...)
  if select("#", ...) ~= 2 or type(t) ~= "table" then return insert(t, ...) end
  local at, value = ...
  at = truncate(at)
  if math_type(at) == "integer" and (at < 1 or at > #t + 1) then t[at] = value return end
  return insert(t, at, value)
end

function table.remove(t, ...)
  if select("#", ...) == 0 or type(t) ~= "table" then return remove(t, ...) end
  local at = truncate((...))
  if math_type(at) == "integer" and (at < 1 or at > #t) then return nil end
  return remove(t, at)
end

function table.concat(t, separator, first, last) return concat(t, separator, truncate(first), truncate(last)) end
function globals.unpack(t, first, last) return unpack_list(t, truncate(first), truncate(last)) end

-- A stable merge sort that tolerates inconsistent comparison functions.
local function merge_sort(t, less)
  local count, width, from, to = #t, 1, {}, {}
  for i = 1, count do from[i] = t[i] end
  while width < count do
    for first = 1, count, 2 * width do
      local a, b = first, first + width
      local middle, last = b, b + width
      for i = first, last <= count and last - 1 or count do
        if a < middle and (b >= last or b > count or not less(from[b], from[a])) then
          to[i] = from[a]
          a = a + 1
        else
          to[i] = from[b]
          b = b + 1
        end
      end
    end
    from, to, width = to, from, 2 * width
  end
  for i = 1, count do t[i] = from[i] end
end

-- Lua 5.4 may reject a comparison function that uses "<=", so fall back to the merge sort.
function table.sort(t, less)
  local ok, err = pcall(sort, t, less)
  if ok then return end
  if err ~= "invalid order function for sorting" then error(err, 0) end
  merge_sort(t, less)
end

-- Metatables.

-- Without __le, Lua 5.1 evaluates "a <= b" as "not (b < a)".
local function less_or_equal(a, b) return (b < a) == false end

function globals.setmetatable(t, meta)
  if type(meta) == "table" and rawget(meta, "__lt") ~= nil and rawget(meta, "__le") == nil then
    rawset(meta, "__le", less_or_equal)
  end
  return setmetatable(t, meta)
end

-- Functions that Lua 5.4 removed.

function math.log10(x) return math.log(x, 10) end
function math.ldexp(m, e) return m * 2.0 ^ truncate(e) end
function math.atan2(y, x) return math.atan(y, x) end
function math.cosh(x) return (math.exp(x) + math.exp(-x)) / 2 end
function math.sinh(x) return (math.exp(x) - math.exp(-x)) / 2 end
function math.tanh(x)
  local e = math.exp(-2 * math.abs(x))
  return (x < 0 and -1 or 1) * (1 - e) / (1 + e)
end

-- Returns m and e such that x = m * 2^e and 0.5 <= |m| < 1.
function math.frexp(x)
  if x == 0 or x ~= x or x == math.huge or x == -math.huge then return x, 0 end
  local e = floor(math.log(math.abs(x), 2)) + 1
  -- Divide in two steps, because 2^e alone may be outside the range of a float.
  local half = e // 2
  local m = x / 2.0 ^ half / 2.0 ^ (e - half)
  if math.abs(m) >= 1 then m, e = m / 2, e + 1 elseif math.abs(m) < 0.5 then m, e = m * 2, e - 1 end
  return m, e
end

function table.foreach(t, f)
  for key, value in next, t do
    local result = f(key, value)
    if result ~= nil then return result end
  end
end

function table.foreachi(t, f)
  for i = 1, #t do
    local result = f(i, t[i])
    if result ~= nil then return result end
  end
end

function gcinfo() return collectgarbage("count") end

-- Returns a unique value (a table here). newproxy(true) has a new metatable, and newproxy(other) shares that of
-- `other`.
function newproxy(like)
  if not like then return {} end
  return setmetatable({}, like == true and {} or getmetatable(like))
end

-- Modules.

-- Makes the global table `name` the calling chunk's environment and the result of `require`.
function module(name, ...)
  if type(name) ~= "string" then error("bad argument #1 to 'module' (string expected, got " .. type(name) .. ")", 2) end
  local loaded, found = package.loaded, package.loaded[name]
  if type(found) ~= "table" then
    found = globals
    for part in gmatch(name, "[^.]+") do
      local inner = found[part]
      if inner == nil then
        inner = {}
        found[part] = inner
      elseif type(inner) ~= "table" then error("name conflict for module '" .. name .. "'", 2) end
      found = inner
    end
    loaded[name] = found
  end
  if found._NAME == nil then
    found._M, found._NAME, found._PACKAGE = found, name, (gsub(name, "[^.]*$", ""))
  end
  setfenv(2, found)
  for i = 1, select("#", ...) do
    local option = select(i, ...)
    if type(option) == "function" then option(found) end
  end
end

-- package.seeall lets a module read the globals.
package = {}
function package.seeall(t)
  local meta = getmetatable(t)
  if type(meta) ~= "table" then
    meta = {}
    setmetatable(t, meta)
  end
  meta.__index = globals
end
