-- A message center. A client logs in with a token and then receives its user's messages, as do the user's other
-- devices.
--   {"op":"login","token":"…"}  →  {"op":"login","success":true,"uid":1001,"name":"Ann"}
--   {"op":"ping"}               →  {"op":"pong"}

-- The node denies every channel until conn:set_user has logged the client in, and then applies clients.subscribe.
require("access").enforce { login = "script" }

local BACKEND = mix.server.option("backend")
local LOGIN_SECONDS = 10

local function reply(conn, message)
  conn:send(mix.json_encode(message))
end

-- Looks up the token in the backend. Returns the user, or nil and an error message for the client.
local function user_of(token)
  local response, err = mix.http.request("POST", BACKEND .. "/login", {
    headers = { ["Content-Type"] = "application/json" },
    body = mix.json_encode({ token = token }),
    timeout = "3s",
  })
  if err then
    mix.log(mix.ERROR, "login: " .. err)
    return nil, "login is temporarily unavailable"
  end
  if response.status_code ~= 200 then return nil, "invalid token" end
  return mix.json_decode(response.body)
end

local operations = {}

function operations.ping(conn)
  reply(conn, { op = "pong" })
end

function operations.login(conn, message)
  local user, problem = user_of(message.token)
  if not user then return reply(conn, { op = "login", success = false, error = problem }) end
  conn:unsubscribe()
  -- The user ID lets the backend find and close this connection.
  conn:set_user(tostring(user.uid))
  conn:set_context({ uid = user.uid, name = user.name })
  conn:close_after(nil)
  -- After subscribe returns, the client receives every message for this user, from any node.
  local err = conn:subscribe("user:" .. user.uid)
  if err then return reply(conn, { op = "login", success = false, error = err }) end
  reply(conn, { op = "login", success = true, uid = user.uid, name = user.name })
end

function on_handshake(client_id, headers, server)
  mix.websocket():close_after(LOGIN_SECONDS, 4408, "login timed out")
end

function on_message(msg)
  local conn = mix.websocket()
  local message = mix.json_decode(msg.data)
  local operation = type(message) == "table" and operations[message.op]
  if not operation then return reply(conn, { error = "op must be login or ping" }) end
  operation(conn, message)
end

function on_close(client_id, err)
  if err then mix.log(mix.INFO, client_id .. " disconnected: " .. err) end
end
