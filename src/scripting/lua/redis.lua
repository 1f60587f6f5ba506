-- mix.redis.connection returns one cached object per configured name.
local internal = ...
local command, problem = internal.command, internal.problem
local setmetatable, error = setmetatable, error
local connections = {}
mix.redis = {}

function mix.redis.connection(name)
  local connection = connections[name]
  if connection then return connection end
  local _, err = problem(name)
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
