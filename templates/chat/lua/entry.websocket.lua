-- A chat server. Clients send JSON requests:
--
--   {"op":"join","room":"lobby"}                 replays the last 20 messages, then responds with {"op":"joined",…}
--   {"op":"say","room":"lobby","text":"Hello"}   sends {"op":"message",…} to everyone who has joined the room
--
-- A running node reloads this file when you save it.

-- The node verifies the token of each client, and applies the `clients` section of lumesh.yaml to every call below.
require("access").enforce()

---@param conn lumesh.Connection
local function reply(conn, response)
  conn:send(assert(mix.json_encode(response)))
end

-- Each operation returns an error message if it fails.
local operations = {}

---@param conn lumesh.Connection
function operations.join(conn, channel, request)
  local err = conn:subscribe(channel, { since = "-20" })
  if err then return err end
  reply(conn, { op = "joined", room = request.room })
end

---@param conn lumesh.Connection
function operations.say(conn, channel, request)
  if type(request.text) ~= "string" then return '"text" must be a string' end
  -- The sender's name comes from the token, so a client cannot pose as another user.
  local message = assert(mix.json_encode { op = "message", room = request.room, from = conn:user(), text = request.text })
  local _, _, err = mix.mesh.publish(channel, message)
  return err
end

local function handle(conn, request)
  local operation = type(request) == "table" and operations[request.op]
  if not operation then return 'expected a JSON object whose "op" is "join" or "say"' end
  if type(request.room) ~= "string" then return '"room" must be a string' end
  return operation(conn, "room." .. request.room, request)
end

---@param msg lumesh.Message
function on_message(msg)
  local conn = mix.connection()
  local err = handle(conn, mix.json_decode(msg.data))
  if err then reply(conn, { error = err }) end
end
