local test = require "lumesh.test"

local ONE_NODE = { clock = "manual" }
local CLUSTER = { clock = "manual", nodes = 3 }
local VASE = { lot = "vase", price = 100, seconds = 600 }

-- Replaces the order service. Like the real one, it stores at most one order for each lot.
local function order_service(t)
  local service = { state = "up", requests = 0, orders = {} }
  t:fake_http(function(request)
    t:equal({ request.method, request.url }, { "POST", "http://127.0.0.1:8080/orders" })
    service.requests = service.requests + 1
    if service.state == "down" then return nil, "connection refused" end
    if service.state == "failing" then return { status_code = 500 } end
    local order = assert(mix.json_decode(request.body))
    service.orders[order.lot] = service.orders[order.lot] or order
    t:equal(order, service.orders[order.lot])
    if service.state == "losing responses" then return nil, "connection reset" end
    return { status_code = 201 }
  end)
  return service
end

local function bid(t, user, amount, node)
  return assert(t:centrifuge { user = user, node = node }):rpc("bid", { lot = "vase", amount = amount })
end

local function state(t, node)
  local map = assert(t:call("map.get", { channel = "lot:vase" }, { node = node }))
  return assert(mix.json_decode(map.entries[1].data))
end

test("the order is stored once through a reload, a killed node and a ten-minute outage", CLUSTER, function(t)
  local service = order_service(t)
  t:equal(t:call_script("open", VASE), { opened = true })
  assert(bid(t, "ann", 150, 1))
  t:reload()
  t:advance(590)
  assert(bid(t, "bob", 200, 2))

  service.state = "down"
  t:advance(30)
  t:equal({ state(t).status, service.requests }, { "closed", 1 })
  t:kill(1)
  for minute = 1, 10 do
    service.state = minute <= 5 and "down" or "failing"
    t:advance(60)
  end
  t:equal({ state(t, 2).status, service.orders }, { "closed", {} })

  service.state = "losing responses"
  t:advance(160)
  t:reload()
  service.state = "up"
  t:advance(160)
  t:equal(service.orders, { vase = { lot = "vase", user = "bob", price = 200 } })
  t:equal(state(t, 3).status, "sold")

  local requests = service.requests
  t:advance(3600)
  t:equal(service.requests, requests)
end)

test("a late bid extends the deadline to 30 seconds", ONE_NODE, function(t)
  local service = order_service(t)
  local opened_at = mix.now_ms()
  assert(t:call_script("open", VASE))
  assert(bid(t, "ann", 150))
  t:equal(state(t).ends_at, opened_at + 600000)
  t:advance(599)
  assert(bid(t, "bob", 200))
  t:advance(29)
  local bids = {
    { bidder = "bob", price = 200, at = opened_at + 599000 },
    { bidder = "ann", price = 150, at = opened_at },
  }
  t:equal(state(t), { status = "open", bidder = "bob", price = 200, bids = bids, ends_at = opened_at + 629000 })
  t:advance(1)
  t:equal({ bid(t, "ann", 300) }, { nil, "the lot is not open", 409 })
  t:equal(service.orders.vase.user, "bob")
end)

test("a repeated call or bid changes nothing", ONE_NODE, function(t)
  local service = order_service(t)
  assert(t:call_script("open", VASE))
  assert(bid(t, "ann", 150))
  t:equal(t:call_script("open", VASE), { opened = false })
  t:equal({ bid(t, "bob", 150) }, { nil, "the bid must exceed 150", 409 })
  t:equal(t:call_script("close", VASE), { closed = true })
  t:advance(1)
  t:equal(bid(t, "ann", 150), { price = 150 })
  t:equal(t:call_script("close", VASE), { closed = false })
  t:equal(t:call_script("open", VASE), { opened = false })
  t:advance(600)
  t:equal({ state(t).status, #state(t).bids, service.requests }, { "sold", 1, 1 })
end)

test("a lot lists only its latest bids", ONE_NODE, function(t)
  assert(t:call_script("open", VASE))
  for amount = 101, 110 do assert(bid(t, "user-" .. amount, amount)) end
  local bids = state(t).bids
  t:equal({ #bids, bids[1].price, bids[8].price }, { 8, 110, 103 })
end)

test("a lot whose node crashed while it opened ends unsold", ONE_NODE, function(t)
  local service = order_service(t)
  assert(t:call_script("open", VASE))
  assert(t:call("map.clear", { channel = "lot:vase" }))
  t:advance(600)
  t:equal({ state(t).status, service.requests }, { "unsold", 0 })
end)

test("viewers see each bid but cannot write to the lot, and invalid requests are refused", ONE_NODE, function(t)
  assert(t:call_script("open", VASE))
  local viewer = assert(t:centrifuge { user = "cid" })
  t:equal(assert(viewer:subscribe("lot:vase", { map = true })).entries.state.price, 100)
  assert(bid(t, "ann", 150))
  viewer:expect { key = "state", data = { bidder = "ann", price = 150 } }
  assert(not viewer:set("lot:vase", "state", { status = "closed", bidder = "cid", price = 1 }))

  t:equal(select(3, bid(t, "ann", 150.5)), 400)
  t:equal(select(3, t:call_script("open", { lot = "a b", price = 1, seconds = 1 })), 400)
  t:equal({ t:call_script("close", { lot = "lamp" }) }, { nil, "no such lot", 404 })
  t:equal({ t:call_script("bid", VASE) }, { nil, "unknown method", 404 })
end)
