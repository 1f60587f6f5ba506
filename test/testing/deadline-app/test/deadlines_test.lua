local test = require "lumesh.test"

local function run(client, code)
  client:send(code)
  return client:expect {}.result
end

local TIMER = 'mix.timer.after(1000, function() mix.mesh.publish("runs", "timer") end)'

test("advance moves the clocks and the timers, and wait takes real time", function(t)
  local client, started_at = t:connect(), os.time()
  run(client, TIMER)
  t:advance(500)
  client:expect_nothing()
  t:advance(500)
  client:expect "timer"
  assert(run(client, "os.time()") >= started_at + 1000 and os.time() >= started_at + 1000)
  local before = mix.now_ms()
  t:wait(0.05)
  assert(mix.now_ms() > before)
end)

test("a deadline runs once after a reload and a crash, which both lose a timer", { nodes = 3 }, function(t)
  local first, third = t:connect(), t:connect { node = 3 }
  run(first, TIMER)
  run(third, TIMER)
  run(first, 'deadlines.set("a", 1000, { id = math.maxinteger })')
  t:reload(3)
  t:kill(1)
  first:expect_close(1006)
  t:advance(500)
  third:expect_nothing()
  t:advance(500)
  third:expect { name = "a", data = { id = math.maxinteger } }
  t:advance(1000)
  third:expect_nothing()

  t:connect { node = 2 }
  t:stop(2)
  third:expect "closed"
  t:equal({ pcall(t.connect, t) }, { false, "the test has stopped node 1; choose another node" })
end)

test("a deadline can be moved and canceled, also by its handler", function(t)
  local client = t:connect()
  run(client, 'deadlines.set("a", 1000), deadlines.set("b", 1000), deadlines.set("a", 2000, "move"), deadlines.cancel("b")')
  t:advance(1000)
  client:expect_nothing()
  t:advance(1000)
  client:expect { name = "a", data = "move" }
  t:advance(1000)
  client:expect { name = "a", data = "moved" }
end)

test("a retry has the same key, and a repetition has a new one", function(t)
  local client = t:connect()
  for data, is_same in pairs { fail = true, ["repeat"] = false } do
    run(client, ('deadlines.set("a", 1000, "%s")'):format(data))
    t:advance(1000)
    local key = client:expect { data = data }.key
    t:advance(1000)
    t:equal(client:expect { data = data }.key == key, is_same)
  end
end)

test("many deadlines on three nodes run once each, and other keys of the map are left alone", { nodes = 3 }, function(t)
  local client, seen = t:connect(), {}
  assert(t:call("map.set", { channel = "deadlines", key = "other", data = "text" }))
  for i = 1, 50 do run(client, ("deadlines.set(%d, 1000)"):format(i)) end
  t:advance(1000)
  for _ = 1, 50 do seen[tonumber(client:expect {}.name)] = true end
  for i = 1, 50 do assert(seen[i]) end
  client:expect_nothing()
  t:equal(t:call("map.get", { channel = "deadlines" }).keys, 1)
end)

test("a deadline that release 0.9.0 stored runs", function(t)
  local client = t:connect()
  local data = '{"at":1700000000000,"key":"0f-1e","attempts":        0,"data":[7]}'
  assert(t:call("map.set", { channel = "deadlines", key = "old", data = data }))
  t:advance(1)
  client:expect { name = "old", key = "0f-1e", data = { 7 } }
end)
