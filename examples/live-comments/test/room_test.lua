local test = require "lumesh.test"

-- Skips other messages, and returns the next one with this op.
local function await(client, op)
  while true do
    local message = client:expect {}
    if message.op == op then return message end
  end
end

-- Sends a request for video 42, and returns its error or "ok".
local function ask(client, request)
  request.video = 42
  client:send(request)
  return await(client, request.op).error or "ok"
end

local function comment(client, text)
  return ask(client, { op = "comment", text = text or "Hello" })
end

test("a guest gets the last 50 comments and the totals, and can write nothing", function(t)
  for i = 1, 60 do t:publish("comments:42", mix.json_encode { op = "new", name = "ann", text = "comment " .. i }) end
  local guest, ann = t:connect(), t:connect { user = "ann" }
  guest:send { op = "join", video = 42 }
  for i = 11, 60 do guest:expect { text = "comment " .. i } end
  for _, op in ipairs { "comment", "like", "slow", "moderate", "start", "vote" } do
    t:equal(ask(guest, { op = op, text = "Hello" }), "log in first")
  end
  t:equal(ask(guest, { op = "watch" }), "ok")
  t:equal(comment(ann, " "), "a comment has 1 to 200 characters")
  for _, op in ipairs { "join", "like", "like" } do t:equal(ask(ann, { op = op }), "ok") end
  local stats
  repeat stats = await(guest, "stats") until stats.likes == 2
  t:equal(stats.viewers, 2)
  ann:close()
  repeat stats = await(guest, "stats") until stats.viewers == 1
  t:equal(stats.likes, 2)
end)

test("slow mode, mutes and bans apply on every node, and survive a reload and a crash", { nodes = 3 }, function(t)
  local host = t:connect { user = "host", claims = { hosts = 42 } }
  local phone, laptop = t:connect { user = "bob", node = 2 }, t:connect { user = "bob", node = 3 }
  t:equal(ask(phone, { op = "moderate", user = "host", status = "banned" }), "not allowed")
  t:equal(ask(host, { op = "slow", seconds = 60 }), "ok")
  t:equal(comment(phone), "ok")
  t:equal(comment(laptop), "slow mode allows one comment every 60 seconds")
  t:advance(60)
  t:equal(comment(laptop), "ok")

  t:equal(ask(host, { op = "moderate", user = "bob", status = "muted" }), "ok")
  t:equal(comment(phone), "you are muted")
  t:equal(ask(phone, { op = "join" }), "ok")
  await(phone, "stats")
  t:equal(ask(host, { op = "moderate", user = "bob", status = "banned" }), "ok")
  phone:expect_close(4003)
  t:reload()
  t:kill(1)
  for _, op in ipairs { "join", "comment", "vote" } do
    local result
    repeat result = ask(laptop, { op = op }) until result ~= "try again" and result ~= "slow down"
    t:equal(result, "you are banned")
  end
end)
