-- Passes each request to the room or to the poll. A user connects with ?token=…, and a guest connects without one.
require("access").enforce { login = "optional" }
local room = require "room"
local poll = require "poll"

local operations = room.operations
operations.watch, operations.start = poll.watch, poll.start
operations.vote = room.operation("user", poll.vote) -- A banned user cannot vote.
function operations.ping() return { success = true } end

function on_message(msg)
  local conn, request = mix.connection(), mix.json_decode(msg.data)
  local operation = type(request) == "table" and operations[request.op]
  if not operation then
    return conn:send('{"error":"op must be join, comment, like, slow, moderate, watch, start, vote or ping"}')
  end
  local result = operation(conn, request)
  conn:send(mix.json_encode { op = request.op, success = result.success, error = result.error, id = result.id })
end

function on_close()
  room.leave(mix.connection())
end
