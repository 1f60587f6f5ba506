-- An entry script that implements WebSocket in Lua, for a listener with `protocol: socket`. Use it only if you need to
-- customize the upgrade or the framing, because a `websocket` listener is faster.
--
-- The text message "CHANNEL" subscribes, and "CHANNEL DATA" publishes. Binary messages are echoed. See access.lua for
-- access control.

local access = require "access"
-- The node also checks each call that this script makes for a client.
access.enforce()

local protocol = require "protocols.websocket"

local function on_handshake(_, headers, server)
  return access.handshake(headers, server)
end

function protocol_input(buf)
  return protocol.input(buf, on_handshake)
end

protocol_decode = protocol.decode
protocol_encode = protocol.encode

function on_message(msg)
  local conn = mix.socket.tcp()
  if msg.type == "binary" then return protocol.send(conn, msg.data, "binary") end
  local channel, payload = msg.data:match("^(%S+) (.*)$")
  if channel then
    local refusal = access.refusal(conn, "publish", channel)
    if refusal then return protocol.send(conn, refusal) end
    local success, fail, err = mix.mesh.publish(channel, payload, "text", { as_client = true })
    return protocol.send(conn, err or "success " .. success .. " fail " .. fail)
  end
  local err = access.refusal(conn, "subscribe", msg.data) or conn:subscribe(msg.data)
  protocol.send(conn, err or "subscribed")
end
