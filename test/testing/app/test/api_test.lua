local test = require "lumesh.test"

local function joined(t, channel, node)
  local client = t:connect { user = "ann", node = node }
  client:send("join " .. channel)
  client:expect "joined"
  return client
end

-- Asserts that expect_nothing notices a message that is still on its way, and then reads that message.
local function arrives(t, client, message)
  t:equal({ pcall(client.expect_nothing, client) }, { false, 'expected nothing, got "' .. message .. '"' })
  client:expect(message)
  client:expect_nothing()
end

test("expect_nothing waits for work in progress", { nodes = 3 }, function(t)
  local sender = t:connect { user = "bob" }
  for _, channel in ipairs { "plain", "room.1", "room.2", "room.3", "room.4" } do
    local receiver = joined(t, channel, 3)
    sender:send("post " .. channel)
    arrives(t, receiver, "posted")
  end
  sender:send "slow 0.05"
  arrives(t, sender, "late")

  local watcher = joined(t, "presence", 2)
  for room = 5, 8 do
    sender:send("join room." .. room)
    arrives(t, watcher, "join")
  end
  watcher = joined(t, "closed", 2)
  sender:close()
  arrives(t, watcher, "someone left")
end)

test("binary messages, JSON and close codes", function(t)
  local client = joined(t, "news")
  client:send("echo \255\0", "binary")
  t:equal({ client:receive() }, { "\255\0", "binary" })
  t:equal(t:publish("news", { a = { 1, { b = 2, c = 3 } }, none = mix.null, more = true }), 1)
  t:equal(client:expect({ a = { 1, { b = 2 } }, none = mix.null }).more, true)
  client:send "quit"
  t:equal(client:expect_close(4000), "bye")
  t:expect_rejected({ user = "ann", claims = { aud = "other" } }, 401)
end)

test("Centrifugo and TCP clients", function(t)
  local centrifugo, tcp = t:connect { listener = 2 }, t:connect { listener = 3 }
  centrifugo:send { id = 1, connect = { token = t:token { user = "ann", claims = { channels = { "news" } } } } }
  centrifugo:expect { id = 1, connect = {} }
  tcp:send("login " .. t:token { user = "bob" } .. "\nsubscribe news\n")
  tcp:receive()
  tcp:receive()
  t:equal(t:publish("news", { n = 1 }), 2)
  centrifugo:expect { push = { channel = "news", pub = { data = { n = 1 } } } }
  tcp:expect '{"n"'
  t:equal(tcp:receive(4), ":1}\n")
  tcp:expect_nothing()
  tcp:close()
end)

test("a public listener does not get the defaults of a loopback listener", function(t)
  local client = t:connect { user = "ann", listener = 4 }
  client:send { op = "publish", channel = "news", data = "x" }
  assert(client:expect({}).error:find("may not publish"))
end)

local PROVIDER = { jwksUrl = "http://127.0.0.1:1/", audience = "chat" }
test("an identity provider needs no private key", { set = { ["clients.token"] = PROVIDER } }, function(t)
  joined(t, "news")
end)

test("settings can be overridden", { set = { history = {}, ["servers.3.options"] = { publish = "news" } } }, function(t)
  local client = t:connect { user = "ann", listener = 4 }
  client:send { op = "publish", channel = "news", data = "x" }
  client:expect { op = "publish", success = 0 }
  client:send { op = "history", channel = "room.1" }
  assert(client:expect({}).error:find("no history"))
end)

test("a skipped test # does not run", { skip = "not ready" }, error)
