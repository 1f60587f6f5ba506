-- mix.http.request, with case-insensitive response headers.
local internal = ...
local request, setmetatable, type, error = internal.request, setmetatable, type, error
local case_insensitive = { __index = internal.header }
mix.http = {}

-- Check arguments here, because an error from the internal function would not include a function name.
local function check(value, position)
  if type(value) == "string" then return end
  local got = value == nil and "no value" or type(value)
  error("bad argument #" .. position .. " to 'request' (string expected, got " .. got .. ")", 3)
end

function mix.http.request(method, url, options)
  check(method, 1)
  check(url, 2)
  local response, err = request(method, url, options)
  if response then setmetatable(response.headers, case_insensitive) end
  return response, err
end
