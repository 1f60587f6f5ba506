-- An entry script for length-prefixed packets, for a listener with `protocol: socket`. Each packet starts with the
-- length of its payload as a 4-byte big-endian integer. The first byte of the payload is the command:
--
--   "s" CHANNEL            subscribe  → "s"
--   "l" TOKEN              log in     → "l"
--   "p" CHANNEL LF DATA    publish    → "p", then the success and fail counts as 4 bytes each
--   "n" CHANNEL LF DATA    publish    → the same with zero counts, without waiting for other nodes
--
-- The response to an invalid or denied command is "e" followed by the reason. Subscribers receive each published
-- message as one packet. See access.lua for access control.

local access = require "access"
-- The node also checks each call that this script makes for a client.
access.enforce()

local protocol = require("protocols.length").new(4, 65000)

protocol_input = protocol.input
protocol_decode = protocol.decode
protocol_encode = protocol.encode

local function handle_packet(conn, packet)
  local command, argument = packet:sub(1, 1), packet:sub(2)
  if command == "l" then
    local err = access.login(conn, argument)
    return err and "e" .. err or "l"
  end
  if command == "s" then
    local err = access.refusal(conn, "subscribe", argument) or conn:subscribe(argument)
    return err and "e" .. err or "s"
  end
  if command == "p" or command == "n" then
    local channel, payload = argument:match("^([^\n]*)\n(.*)$")
    if not channel then return 'epublish: expected a channel, a line break, and data' end
    local refusal = access.refusal(conn, "publish", channel)
    if refusal then return "e" .. refusal end
    local success, fail, err = mix.mesh.publish(channel, payload, "binary", { wait = command == "p", as_client = true })
    return err and "e" .. err or "p" .. string.pack(">I4I4", success, fail)
  end
  return 'eexpected "l", "s", "p" or "n" as the first byte'
end

function on_message(packet)
  local conn = mix.socket.tcp()
  conn:send(protocol.encode(handle_packet(conn, packet)))
end
