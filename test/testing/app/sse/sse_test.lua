local test = require "lumesh.test"

test("an SSE client logs in and receives messages", function(t)
  local client, message, status = t:sse { listener = 4, channels = { "news" } }
  t:equal({ client, type(message), status }, { nil, "string", 401 })
  client = assert(t:sse { listener = 4, user = "ann", channels = { "news", "sport" }, query = { event = "{channel}" } })
  t:publish("news", "<p>\n  two lines\n</p>")
  t:publish("sport", { goals = 2, team = "red" })
  t:publish("sport", "late")
  client:expect("<p>\n  two lines\n</p>", "news")
  client:expect({ goals = 2 }, "sport")
  t:equal({ pcall(client.expect, client, "late") }, { false, 'expected the event "message", got the event "sport" with "late"' })
  client:expect_nothing()
  t:equal(pcall(client.send, client, "text"), false)
end)

test("an SSE client resumes from an event ID", function(t)
  local client = assert(t:sse { listener = 4, user = "ann", channels = { "room.1" } })
  t:publish("room.1", "first")
  local data, event, id = client:receive()
  t:equal({ data, event }, { "first", "message" })
  client:close()
  t:publish("room.1", "missed")
  client = assert(t:sse { listener = 4, user = "ann", channels = { "room.1" }, headers = { ["Last-Event-ID"] = id } })
  client:expect "missed"
end)

test("an SSE client sees why the node closed it", function(t)
  local client = assert(t:sse { listener = 4, user = "ann", channels = { "news" } })
  t:stop(1)
  client:expect_close(1012)
end)
