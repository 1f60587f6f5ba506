local test = require "lumesh.test"

local function add_order(t, status)
  assert(t:call("map.set", { channel = "orders:ann", key = "1", data = { item = "Teapot", status = status } }))
end

local function error_code(_, _, code)
  return code
end

test("a cancellation reaches a device on another node", { nodes = 2 }, function(t)
  add_order(t, "placed")
  local phone, laptop = assert(t:centrifuge { user = "ann" }), assert(t:centrifuge { user = "ann", node = 2 })
  assert(laptop:subscribe("orders:ann", { map = true }))

  assert(phone:rpc("cancel", { id = "1" }))

  laptop:expect { event = "update", key = "1", data = { status = "canceled" } }
end)

test("a device that was offline gets one notice, even after a retry", function(t)
  add_order(t, "placed")
  local phone = assert(t:centrifuge { user = "ann" })
  for _ = 1, 2 do assert(phone:rpc("cancel", { id = "1" })) end

  local laptop = assert(t:centrifuge { user = "ann" })
  assert(laptop:subscribe("inbox:ann", { data = { ["lumesh.consumer"] = "laptop" } }))

  laptop:expect { event = "publication", data = { text = "Canceled: Teapot" } }
  laptop:expect_nothing()
end)

test("a retry sends the notice that an earlier attempt failed to send", function(t)
  local order = { item = "Teapot", status = "canceled", noticeDue = true }
  assert(t:call("map.set", { channel = "orders:ann", key = "1", data = order }))
  local phone = assert(t:centrifuge { user = "ann" })
  assert(phone:subscribe("inbox:ann"))

  t:equal(phone:rpc("cancel", { id = "1" }), { item = "Teapot", status = "canceled" })

  phone:expect { event = "publication", data = { text = "Canceled: Teapot" } }
end)

test("a shipped order cannot be canceled", function(t)
  add_order(t, "shipped")
  local ann = assert(t:centrifuge { user = "ann" })
  t:equal(error_code(ann:rpc("cancel", { id = "1" })), 409)
  t:equal(error_code(ann:rpc("cancel")), 400)
end)

test("customers cannot read or cancel the orders of others", function(t)
  add_order(t, "placed")
  local bob = assert(t:centrifuge { user = "bob" })
  t:equal(error_code(bob:subscribe("orders:ann", { map = true })), 103)
  t:equal(error_code(bob:rpc("cancel", { id = "1" })), 404)
end)
