-- The sandbox's string functions. Patterns that could take long use the interruptible matcher (lua-pattern.ts), and the
-- CPU limit is checked before any call that may take more than a few microseconds. sandbox.lua runs this file.
local host, copy, bad_argument, integer = ...
local tick, type, error, tostring, tonumber = host.tick, type, error, tostring, tonumber
local byte, find, match, gmatch, gsub, rep = string.byte, string.find, string.match, string.gmatch, string.gsub, string.rep
local sub, format, concat_list = string.sub, string.format, table.concat

-- Thresholds on the worst-case number of matching steps. Above the first, the interruptible matcher is used. Above the
-- second, the CPU limit is checked before matching.
local STEPS, FEW_STEPS = 5e6, 2e3
local native_limit, unchecked_limit = {}, {}
-- Approximate size in bytes of the patterns that these tables cache.
local cache_bytes, MAX_CACHE_BYTES = 0, 1e5

-- Returns the position after the character set that starts at `i`.
local function after_set(p, i)
  i = i + 1
  if byte(p, i) == 94 then i = i + 1 end
  repeat
    local c = byte(p, i)
    if c == nil then return i end
    i = i + (c == 37 and 2 or 1)
  until byte(p, i) == 93 or byte(p, i) == nil
  return i + 1
end

-- Returns the longest subject that stays within the budget, given that matching takes up to n^repetitions steps.
local function max_subject_length(budget, repetitions)
  if budget < 1 then return -1 end
  return repetitions == 0 and budget or budget ^ (1 / repetitions)
end

local function analyze(p)
  local anchored = byte(p, 1) == 94
  local repetitions, branches, i = anchored and 0 or 1, #p + 1, anchored and 2 or 1
  while true do
    local c = byte(p, i)
    if c == nil then break end
    if c == 91 then i = after_set(p, i)
    elseif c == 37 then
      local class = byte(p, i + 1)
      if class == 98 then repetitions = repetitions + 1 i = i + 4
      else
        if class and class >= 48 and class <= 57 then repetitions = repetitions + 1 end
        i = i + 2
      end
    else i = i + 1 end
    local suffix = byte(p, i)
    if suffix == 42 or suffix == 43 or suffix == 45 then repetitions = repetitions + 1 i = i + 1
    elseif suffix == 63 then branches = branches * 2 i = i + 1 end
  end
  cache_bytes = cache_bytes + 100 + #p
  if cache_bytes > MAX_CACHE_BYTES then native_limit, unchecked_limit, cache_bytes = {}, {}, 100 + #p end
  native_limit[p] = max_subject_length(STEPS / branches, repetitions)
  unchecked_limit[p] = max_subject_length(FEW_STEPS / branches, repetitions)
end

local function is_quick(s, p)
  local length = #s
  if unchecked_limit[p] == nil then analyze(p) end
  if length <= unchecked_limit[p] then return true end
  tick()
  return length <= native_limit[p]
end

local function check_strings(s, p, name)
  if type(s) ~= "string" and type(s) ~= "number" then bad_argument(1, name, "string", s, 4) end
  if type(p) ~= "string" and type(p) ~= "number" then bad_argument(2, name, "string", p, 4) end
  return type(s) == "string" and s or tostring(s), type(p) == "string" and p or tostring(p)
end

local strings = copy(string)
strings.dump = nil

function strings.find(s, p, init, plain)
  if type(s) ~= "string" or type(p) ~= "string" then s, p = check_strings(s, p, "find") end
  if plain then
    local steps = #s * #p
    if steps > 10000 then tick() end
    if steps <= STEPS then return find(s, p, init, true) end
  elseif is_quick(s, p) then return find(s, p, init) end
  return host.find(s, p, init or 1, plain and true or false)
end

function strings.match(s, p, init)
  if type(s) ~= "string" or type(p) ~= "string" then s, p = check_strings(s, p, "match") end
  if is_quick(s, p) then return match(s, p, init) end
  return host.match(s, p, init or 1)
end

function strings.gmatch(s, p, init)
  if type(s) ~= "string" or type(p) ~= "string" then s, p = check_strings(s, p, "gmatch") end
  -- In gmatch, "^" is not an anchor.
  if is_quick(s, byte(p, 1) == 94 and "%" .. p or p) then
    if init then return gmatch(s, p, init) end
    return gmatch(s, p)
  end
  init = init and integer(3, "gmatch", init) or 1
  if init < 0 then init = #s + init + 1 end
  local from, last = init < 1 and 1 or init, 0
  local function step(first, after, ...)
    if first == nil then from = #s + 2 return nil end
    from, last = after, after
    return ...
  end
  return function()
    if from > #s + 1 then return nil end
    return step(host.scan(s, p, from, last))
  end
end

local function replacement(kind, repl, matched, ...)
  local value
  if kind == "table" then value = repl[(...)]
  elseif kind == "function" then value = repl(...)
  elseif not find(repl, "%", 1, true) then return repl
  else
    local captures = { ... }
    value = gsub(repl, "%%(.?)", function(c)
      if c == "%" then return "%" end
      if c == "0" then return matched end
      local n = byte(c) and byte(c) - 48 or -1
      if n < 1 or n > 9 then error("invalid use of '%' in replacement string", 5) end
      if captures[n] == nil then error("invalid capture index %" .. n, 5) end
      return captures[n]
    end)
  end
  if not value then return matched end
  if type(value) ~= "string" and type(value) ~= "number" then
    error("invalid replacement value (a " .. type(value) .. ")", 4)
  end
  return value
end

-- Implements gsub with the interruptible matcher.
local function slow_gsub(s, p, repl, limit)
  local kind = type(repl)
  if kind == "number" then repl, kind = tostring(repl), "string" end
  if kind ~= "string" and kind ~= "table" and kind ~= "function" then
    bad_argument(3, "gsub", "string/function/table", repl)
  end
  local anchored = byte(p, 1) == 94
  if anchored then p = sub(p, 2) end
  local parts, count, from, last, copied = {}, 0, 1, 0, 1
  local function append_match(first, after, ...)
    if first == nil then return false end
    parts[#parts + 1] = sub(s, copied, first - 1)
    parts[#parts + 1] = replacement(kind, repl, sub(s, first, after - 1), ...)
    copied, from, last, count = after, after, after, count + 1
    return true
  end
  while count < limit do
    if from > #s + 1 or not append_match(host.scan(s, p, from, last, anchored)) or anchored then break end
  end
  parts[#parts + 1] = sub(s, copied)
  return concat_list(parts), count
end

function strings.gsub(s, p, repl, limit)
  if type(s) ~= "string" or type(p) ~= "string" then s, p = check_strings(s, p, "gsub") end
  -- Every match scans the replacement for "%". That can take long without allocating, so the memory limit would not
  -- stop it.
  local is_short = type(repl) ~= "string" or #s * #repl <= STEPS or not find(repl, "%", 1, true)
  if is_short and is_quick(s, p) then
    if limit then return gsub(s, p, repl, limit) end
    return gsub(s, p, repl)
  end
  return slow_gsub(s, p, repl, limit and integer(4, "gsub", limit) or math.huge)
end

function strings.rep(s, n, separator)
  if type(s) ~= "string" and type(s) ~= "number" then bad_argument(1, "rep", "string", s) end
  if type(n) ~= "number" and not tonumber(n) then bad_argument(2, "rep", "number", n) end
  if s == "" and (separator == nil or separator == "") then return "" end
  if type(n) == "number" and n > 10000 then tick() end
  return rep(s, n, separator)
end

function strings.format(...)
  tick()
  return format(...)
end

return strings
