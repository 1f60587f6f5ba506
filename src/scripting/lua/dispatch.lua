-- Every callback goes through here: one crossing carries a message, and the table that a handler gets is made here. Compiled once per
-- loaded version, with its global table; `...` = host functions (script.ts). Handlers are looked up at each call, as
-- globals are. Returns what callbacks.ts calls, in the order of ENTRIES (script-version.ts).
local host = ...
local env, rawget, setmetatable, type = _G, rawget, setmetatable, type
local error, websocket, tcp = error, mix.websocket, mix.socket.tcp

-- Before its version 1.0.3, CONNMIX gave callbacks their connection as an argument; scripts of that time call it `conn`.
local function connection()
  return websocket() or tcp()
end

-- Whether a function has a parameter of that name. Asked once for each function, which is nearly always the one of the call before.
local function asker()
  local known, answer
  return function(handler)
    if handler ~= known then known, answer = handler, host.has_parameter(handler, "conn") end
    return answer
  end
end

local old_handshake, old_connect, old_close, old_input, old_decode, old_encode, old_packet =
  asker(), asker(), asker(), asker(), asker(), asker(), asker()
local known, is_old

local function message(data, binary)
  -- Without rawget, which takes a tenth of a small callback: a websocket server has an on_message.
  local handler = env.on_message
  if handler == nil then return end
  local msg = { type = binary and "binary" or "text", data = data, finish = true }
  -- As an asker, without its call.
  if handler ~= known then known, is_old = handler, host.has_parameter(handler, "conn") end
  if is_old then return handler(msg, connection()) end
  return handler(msg)
end

local any_case = { __index = host.header }

local function handshake(client_id, headers, server)
  local handler = env.on_handshake
  headers = setmetatable(headers, any_case)
  if old_handshake(handler) then return handler(headers, connection()) end
  return handler(client_id, headers, server)
end

-- Other than a handshake it must say yes.
local function events(client_id, headers, server, channels)
  local yes, status, body = env.on_sse(client_id, {
    channels = channels, headers = setmetatable(headers, any_case),
    uri = server.RequestUri, host = server.Host, remote_addr = server.RemoteAddr,
  })
  if yes then return true end
  return false, status, body
end

local function connected(client_id)
  local handler = rawget(env, "on_connect")
  if handler ~= nil then return handler(old_connect(handler) and connection() or client_id) end
end

-- `name`: on_close, or on_disconnect for clients of a door.
local function closed(name, client_id, problem)
  local handler = rawget(env, name)
  if handler == nil then return end
  if old_close(handler) then return handler(problem, connection()) end
  return handler(client_id, problem)
end

local function gap(channel)
  return env.on_gap(channel)
end

-- Packets as long as there are whole ones.
local function frame(buf)
  local input = rawget(env, "protocol_input")
  if input == nil then error("protocol_input is not defined", 0) end
  while host.begin(buf) do
    local packet = host.take(buf, input(buf, old_input(input) and connection() or nil))
    if packet == nil then return end
    local decode = rawget(env, "protocol_decode")
    if decode ~= nil then packet = decode(packet, old_decode(decode) and connection() or nil) end
    if packet ~= nil then
      local handler = rawget(env, "on_message")
      if handler ~= nil then handler(packet, old_packet(handler) and connection() or nil) end
    end
  end
end

local function encode(data)
  local encoder = rawget(env, "protocol_encode")
  if encoder == nil then return data end
  return encoder(data, old_encode(encoder) and connection() or nil)
end

local function publication(channel, data, binary, position)
  return env.on_publish(channel, { type = binary and "binary" or "text", data = data, position = position })
end

-- A function of a door's own callbacks (client/query.ts), by its name.
local function question(name, first, second)
  local request = second or first
  if type(request) == "table" and request.headers then setmetatable(request.headers, any_case) end
  return env[name](first, second)
end

local function presence(channel, event)
  return env.on_presence(channel, event)
end

return message, handshake, events, connected, closed, gap, frame, encode, publication, question, presence
