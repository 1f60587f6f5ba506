-- An application whose effects reach clients indirectly, for testing the test runner.
local access = require("access").enforce()

function on_handshake(client_id, headers, server)
  return access.handshake(headers, server)
end

function on_message(msg)
  local conn = mix.connection()
  local op, argument = msg.data:match("^(%a+) ?(.*)$")
  if op == "join" then conn:send(conn:subscribe(argument) or "joined")
  elseif op == "post" then access.as_server(mix.mesh.publish_nowait, argument, "posted")
  elseif op == "slow" then
    conn:wait_context_value("never", tonumber(argument))
    conn:send("late")
  elseif op == "quit" then conn:close(4000, "bye")
  elseif op == "crash" then
    print("about to crash")
    error("crashed")
  else conn:send(argument, msg.type) end
end

function on_close()
  access.as_server(mix.mesh.publish_nowait, "closed", "someone left")
end

function on_presence(channel, event)
  mix.mesh.publish_nowait("presence", event.event)
end
