-- The connection context: values stored in a connection's userdata. Tables are copied on every read and write, and each
-- context is limited to host.max_bytes.
--
-- This file runs once per VM. It receives the host functions (context.ts) and the connection's method table, which it
-- extends. It returns the two setters that the API uses, which return an error message on failure.
local host, methods = ...
local get_slot, set_slot = debug.getuservalue, debug.setuservalue
local type, next, error, tostring, tonumber = type, next, error, tostring, tonumber
-- Indexes of the user values that hold the context and its size in bytes.
local SLOT, SIZE_SLOT, MAX_DEPTH, MAX_BYTES = 3, 4, 32, host.max_bytes
-- Approximate memory use of a table slot, an empty table and a string header.
local VALUE_BYTES, TABLE_BYTES, STRING_BYTES = 20, 56, 24
local TOO_LARGE = "the connection's context would exceed " .. MAX_BYTES .. " bytes (lua.contextBytes)"

local function shallow_size(value)
  local kind = type(value)
  if kind == "string" then return VALUE_BYTES + STRING_BYTES + #value end
  if kind == "table" then return VALUE_BYTES + TABLE_BYTES end
  return value == nil and 0 or VALUE_BYTES
end

local function size_of(value)
  local size = shallow_size(value)
  if type(value) == "table" then
    for key, inner in next, value do size = size + size_of(key) + size_of(inner) end
  end
  return size
end

local function too_large(level)
  host.count_overflow()
  error(TOO_LARGE, level + 1)
end

-- Running size of the value being stored. Reads are not measured.
local measured = 0

local function copy(value, depth, level, is_write)
  if is_write then
    measured = measured + shallow_size(value)
    if measured > MAX_BYTES then too_large(level) end
  end
  local kind = type(value)
  if kind == "table" then
    if is_write and depth > MAX_DEPTH then error("a context can store tables only up to " .. MAX_DEPTH .. " levels deep", level) end
    local to = next(value) == nil and host.empty_like(value) or {}
    for key, inner in next, value do
      local copied_key = copy(key, depth + 1, level + 1, is_write)
      to[copied_key] = copy(inner, depth + 1, level + 1, is_write)
    end
    return to
  end
  if kind == "function" or kind == "thread" or kind == "userdata" and not host.is_constant(value) then
    error("a context cannot store a " .. kind, level)
  end
  return value
end

local function key_of(key, name, level)
  if type(key) == "string" then return key end
  if type(key) == "number" then return tostring(key) end
  error("bad argument #1 to '" .. name .. "' (string expected, got " .. (key == nil and "no value" or type(key)) .. ")", level)
end

-- Stores a value, or returns false if it does not fit. `size` covers the key and the value.
local function set(conn, key, value, size)
  local context = get_slot(conn, SLOT)
  local before = context and context[key]
  local total = get_slot(conn, SIZE_SLOT) or 0
  if before ~= nil then total = total - size_of(key) - size_of(before) end
  if value ~= nil then total = total + size end
  if value ~= nil and total > MAX_BYTES then return false end
  if context == nil then
    if value == nil then return true end
    context = {}
    set_slot(conn, context, SLOT)
  end
  context[key] = value
  set_slot(conn, total, SIZE_SLOT)
  if value ~= nil then host.wake(conn, key) end
  return true
end

local function set_all(conn, values, size)
  set_slot(conn, values, SLOT)
  set_slot(conn, size, SIZE_SLOT)
  for key in next, values do host.wake(conn, key) end
end

function methods.context(conn)
  host.check(conn)
  local context = get_slot(conn, SLOT)
  return context and copy(context, 0, 3) or {}
end

function methods.context_value(conn, key)
  host.check(conn)
  local context = get_slot(conn, SLOT)
  if context == nil then return nil end
  return copy(context[key_of(key, "context_value", 3)], 0, 3)
end

function methods.set_context(conn, values)
  host.check(conn)
  if type(values) ~= "table" then error("bad argument #1 to 'set_context' (table expected, got " .. type(values) .. ")", 2) end
  local context = {}
  measured = 0
  for key, value in next, values do
    local name = key_of(key, "set_context", 3)
    measured = measured + size_of(name)
    context[name] = copy(value, 0, 3, true)
  end
  set_all(conn, context, measured)
end

function methods.set_context_value(conn, key, value)
  host.check(conn)
  key = key_of(key, "set_context_value", 3)
  measured = size_of(key)
  local copied = copy(value, 0, 3, true)
  if not set(conn, key, copied, measured) then too_large(2) end
end

function methods.wait_context_value(conn, key, seconds)
  host.check(conn)
  key = key_of(key, "wait_context_value", 3)
  local context = get_slot(conn, SLOT)
  if context == nil or context[key] == nil then
    if seconds ~= nil and tonumber(seconds) == nil then
      error("bad argument #2 to 'wait_context_value' (number expected, got " .. type(seconds) .. ")", 2)
    end
    if not host.wait(conn, key, seconds) then return nil end
    context = get_slot(conn, SLOT)
    if context == nil then return nil end
  end
  return copy(context[key], 0, 3)
end

local function size_error()
  host.count_overflow()
  return TOO_LARGE
end

local function set_from_api(conn, key, value)
  if not set(conn, key, value, size_of(key) + size_of(value)) then return size_error() end
end

local function set_all_from_api(conn, values)
  local size = 0
  for key, value in next, values do size = size + size_of(key) + size_of(value) end
  if size > MAX_BYTES then return size_error() end
  set_all(conn, values, size)
end

return set_from_api, set_all_from_api
