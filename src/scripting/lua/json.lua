-- Gives mix.null and mix.empty_array a shared metatable, so that they print as JSON and mix.empty_array acts as an
-- empty table.
local null, empty = mix.null, mix.empty_array
local next, error, tostring = next, error, tostring
debug.setmetatable(null, {
  __metatable = false,
  __tostring = function(value) return value == null and "null" or "[]" end,
  __len = function(value)
    if value == empty then return 0 end
    error("attempt to get length of mix.null", 2)
  end,
  __index = function(value, key)
    if value == empty then return nil end
    error("attempt to index mix.null (field '" .. tostring(key) .. "')", 2)
  end,
  __pairs = function(value)
    if value == empty then return next, {} end
    error("attempt to iterate over mix.null", 2)
  end,
})
