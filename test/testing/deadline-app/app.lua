-- Reports each run of a deadline to all clients. A deadline's data says how its handler behaves.
local deadlines
deadlines = require("deadlines")("deadlines", function(name, data, key)
  local is_first = deadlines.get(name).attempts == 1
  mix.mesh.publish("runs", mix.json_encode { name = name, data = data, key = key })
  if data == "fail" and is_first then return nil, "failed" end
  if data == "move" then assert(deadlines.set(name, 1000, "moved")) end
  if data == "repeat" then return { again = 1000 } end
end)

function on_handshake()
  mix.connection():subscribe("runs")
end

function on_close()
  mix.mesh.publish("runs", "closed")
end

function on_message(msg)
  local result = assert(load("local deadlines = ...; return " .. msg.data))(deadlines)
  mix.connection():send(mix.json_encode { result = result })
end
