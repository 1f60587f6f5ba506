-- Run these tests with `lumesh test`. Each test gets new nodes, which use lumesh.yaml.
local test = require "lumesh.test"

---@param client lumesh.TestClient
local function join(client, room)
  client:send { op = "join", room = room }
  client:expect { op = "joined", room = room }
end

test("a message reaches its room on every node, and no other room", { nodes = 2 }, function(t)
  local ann = t:connect { user = "ann" }
  local bob = t:connect { user = "bob", node = 2 }
  local eve = t:connect { user = "eve", node = 2 }
  join(bob, "lobby")
  join(eve, "kitchen")

  ann:send { op = "say", room = "lobby", text = "Hello" }

  bob:expect { op = "message", from = "ann", text = "Hello" }
  eve:expect_nothing()
end)

test("a client that joins later receives recent messages", function(t)
  t:publish("room.lobby", { op = "message", room = "lobby", from = "backend", text = "Welcome" })

  local ann = t:connect { user = "ann" }
  ann:send { op = "join", room = "lobby" }

  ann:expect { text = "Welcome" }
  ann:expect { op = "joined" }
end)

test("a client without a valid token is rejected", function(t)
  t:expect_rejected({}, 401)
  t:expect_rejected({ user = "ann", claims = { exp = os.time() - 3600 } }, 401)
end)
