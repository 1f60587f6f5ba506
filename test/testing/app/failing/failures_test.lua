-- Each test fails on its own line, with a message that contains the test's name.
local test = require "lumesh.test"

local function send(t, message)
  local client = t:connect { user = "ann" }
  client:send(message)
  return client
end

test('a.b[2]: expected 3, got 2 in the message', function(t) send(t, 'echo {"a":{"b":[1,2]}}'):expect { a = { b = { 1, 3 } } } end)
test('expected "a", got "b\\x1b"', function(t) send(t, "echo b\27"):expect "a" end)
test("did not arrive within 5 s", function(t) send(t, "post nowhere"):receive() end)
test("the connection was closed (code 4000, bye)", function(t) send(t, "quit"):expect_nothing() end)
test("script error in on_message: app.lua:19: crashed", function(t) send(t, "crash"):expect "a" end)
test("app.lua:19: crashed", function(t) send(t, "crash") end)
test('unknown option "usr"', function(t) t:connect { usr = "ann" } end)
test("node 2 does not exist", function(t) t:connect { node = 2 } end)
test("cannot connect: HTTP 401", function(t) t:connect() end)
test("use a colon", function(t) t.connect { user = "ann" } end)
test("b: expected nil, got 2", function(t) t:equal({ a = 1, b = 2 }, { a = 1 }) end)
test("invalid UTF-8", function(t) t:publish("news", "\255") end)
test("only a TCP client", function(t) send(t, "echo a"):receive(1) end)
test("cannot start the nodes", { set = { unknown = 1 } }, function() end)
