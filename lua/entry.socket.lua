-- The default script for a listener with `protocol: socket`. Clients send one command per line:
--
--   subscribe CHANNEL             → ok
--   unsubscribe CHANNEL           → ok
--   publish CHANNEL TEXT          → success N fail N
--   publish_nowait CHANNEL TEXT   → success 0 fail 0, without waiting for other nodes
--   login TOKEN                   → ok
--   anything else                 → error …
--
-- Subscribers receive each published message as one line. See access.lua for access control.

local access = require "access"
-- The node also checks each call that this script makes for a client.
access.enforce()

local protocol = require "protocols.text"

protocol_input = protocol.input
protocol_decode = protocol.decode
protocol_encode = protocol.encode

local function handle_command(conn, line)
  local command, channel, payload = line:match("^([%a_]+) (%S+) ?(.*)$")
  local wait = command ~= "publish_nowait"
  if not wait then command = "publish" end
  if command == "login" then
    local err = access.login(conn, channel)
    return err and "error " .. err or "ok"
  end
  local refusal = (command == "subscribe" or command == "publish") and access.refusal(conn, command, channel)
  if refusal then return "error " .. refusal end
  if command == "subscribe" or command == "unsubscribe" then
    local err = conn[command](conn, channel)
    return err and "error " .. err or "ok"
  end
  if command == "publish" then
    local success, fail, err = mix.mesh.publish(channel, payload, "text", { wait = wait, as_client = true })
    if err then return "error " .. err end
    return "success " .. success .. " fail " .. fail
  end
  return "error expected: subscribe CHANNEL, unsubscribe CHANNEL, publish CHANNEL TEXT, or login TOKEN"
end

-- Called when a client connects. Add your own setup here.
function on_connect(client_id)
end

function on_message(line)
  local conn = mix.socket.tcp()
  conn:send(handle_command(conn, line) .. "\n")
end

-- Called after a client has disconnected. Add your own cleanup here.
function on_close(client_id, err)
end
