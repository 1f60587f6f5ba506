-- mix.redis.connection returns one cached object per configured name.
local internal = ...
local command, check_name = internal.command, internal.check_name
local setmetatable, error = setmetatable, error
local connections = {}
mix.redis = {}

function mix.redis.connection(name)
  local connection = connections[name]
  if connection then return connection end
  local _, err = check_name(name)
  if err then return nil, err end
  local methods = {}
  function methods.command(self, ...)
    if self ~= connection then error("call it with a colon: redis:command(…)", 2) end
    return command(name, ...)
  end
  connection = setmetatable({}, { __index = methods, __metatable = false, __name = "redis" })
  connections[name] = connection
  return connection
end
