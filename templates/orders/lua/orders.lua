-- The business rule: a customer can cancel an order until it has shipped. The node has already verified the token.
local access = require("access").enforce()
local exceeds_rate = require("rate")(10)

local function unavailable(err)
  mix.log(mix.WARN, "cannot complete a cancellation: " .. err)
  return false, 503, "The cancellation is not confirmed. Try again.", "temporary"
end

local function cancel(user, id)
  local order
  -- If the order changes in the meantime, on any node, the function runs again with the new value.
  local result, err = mix.map.update("orders:" .. user, id, function(data)
    order = data and mix.json_decode(data)
    if not order or order.status ~= "placed" then return nil end
    order.status, order.noticeDue = "canceled", true
    return mix.json_encode(order)
  end)
  if not result then return unavailable(err) end
  if not order then return false, 404, "There is no such order." end
  if order.status ~= "canceled" then return false, 409, "The order has already shipped." end
  if not order.noticeDue then return order end

  -- The order keeps `noticeDue` until its notice is stored, so a retry completes these steps. The key prevents a second notice.
  local notice = mix.json_encode({ text = "Canceled: " .. order.item })
  local _, _, publish_err = mix.mesh.publish("inbox:" .. user, notice, "text", { idempotency_key = "canceled:" .. id })
  if publish_err then return unavailable(publish_err) end
  order.noticeDue = nil
  result, err = mix.map.set("orders:" .. user, id, mix.json_encode(order), "text", { only = "exists" })
  if not result then return unavailable(err) end
  return order
end

function on_rpc(request)
  if request.method ~= "cancel" then return false, 104, "method not found" end
  if exceeds_rate(request.user) then return false, 429, "Too many requests. Try again.", "temporary" end
  local params = type(request.data) == "string" and mix.json_decode(request.data)
  local id = type(params) == "table" and params.id
  if type(id) ~= "string" or #id > 64 or not id:match("^[%w_-]+$") then return false, 400, "An order ID is required." end
  -- Customers cannot write to their channels, so the server makes the change.
  return access.as_server(cancel, request.user, id)
end
