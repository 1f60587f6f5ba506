-- An auction. A backend opens a lot, clients bid, and the winner's order is sent to the order service.
local access = require("access").enforce()
local order_url = mix.server.option("order_service") .. "/orders"
local is_over_limit = require("rate")(10)
local EXTENSION_MS = 30000
local LISTED_BIDS = 8
local MAX_AMOUNT = 1000000000000

local function is_between(value, min, max)
  return math.type(value) == "integer" and value >= min and value <= max
end

local function is_id(value)
  return type(value) == "string" and #value <= 64 and value:match("^[%w_-]+$") ~= nil
end

-- The whole state of a lot is one key of its map, so a bid and the close can never overlap. `change` receives the
-- current state, and returns the new one or nothing.
local function update(id, change)
  return mix.map.update("lot:" .. id, "state", function(json)
    local lot = change(json and mix.json_decode(json))
    return lot and mix.json_encode(lot)
  end)
end

local function read(id)
  local map, err = mix.map.get("lot:" .. id, { key = "state" })
  if not map then return nil, err end
  return map.entries[1] and mix.json_decode(map.entries[1].data)
end

-- Closes a lot and sends its order. After a failure, any node may repeat any step.
local closings = require("deadlines")("deadlines:lots", function(id, initial)
  local updated, update_error = update(id, function(lot)
    lot = lot or initial -- The node that opened the lot crashed between its two writes.
    if not lot or lot.status ~= "open" or mix.now_ms() < lot.ends_at then return nil end
    lot.status = "closed"
    return lot
  end)
  if not updated then return nil, update_error end
  local lot, read_error = read(id)
  if not lot then return nil, read_error or "the lot has no state" end
  if lot.status == "open" then return { again = math.max(lot.ends_at - mix.now_ms(), 0) / 1000 } end
  if lot.status ~= "closed" then return end

  if lot.bidder then
    local response, err = mix.http.request("POST", order_url, {
      headers = { ["Content-Type"] = "application/json" },
      body = mix.json_encode { lot = id, user = lot.bidder, price = lot.price },
      timeout = 5,
    })
    if not response then return nil, err end
    if response.status_code // 100 ~= 2 then return nil, "the order service responded with " .. response.status_code end
  end
  lot.status = lot.bidder and "sold" or "unsold"
  return update(id, function() return lot end)
end, { concurrency = 10 })

local function try_again(err)
  mix.log(mix.WARN, "an auction request failed: " .. err)
  return false, 503, "try again", "temporary"
end

local methods = {}

function methods.open(id, data)
  if not is_between(data.price, 0, MAX_AMOUNT) then return false, 400, "price must be an integer, in cents" end
  if not is_between(data.seconds, 1, 2592000) then return false, 400, "seconds must be from 1 to 2592000" end
  local lot = { status = "open", price = data.price, ends_at = mix.now_ms() + data.seconds * 1000 }
  -- The deadline comes first, so that no lot accepts bids without one.
  local scheduled, schedule_error = closings.set(id, data.seconds, lot, { only = "new" })
  if not scheduled then return try_again(schedule_error) end
  local created, err = update(id, function(existing) return not existing and lot or nil end)
  if not created then return try_again(err) end
  return { opened = created.applied }
end

-- Ends the bidding now.
function methods.close(id)
  local exists
  local updated, update_error = update(id, function(lot)
    exists = lot ~= nil
    if not lot or lot.status ~= "open" then return nil end
    lot.status = "closed"
    return lot
  end)
  if not updated then return try_again(update_error) end
  if not exists then return false, 404, "no such lot" end
  local moved, err = closings.set(id, 0, nil, { only = "exists" })
  if not moved then return try_again(err) end
  return { closed = updated.applied }
end

---@param request lumesh.CallRequest
function on_call(request)
  local method, data = methods[request.method], request.data
  if not method then return false, 404, "unknown method" end
  if type(data) ~= "table" or not is_id(data.lot) then return false, 400, "lot must be an ID such as vase-17" end
  return method(data.lot, data)
end

-- Adds the highest bid to the list that the page shows, and removes the oldest bid if the list is full.
local function record_bid(lot, now)
  lot.bids = lot.bids or {}
  table.insert(lot.bids, 1, { bidder = lot.bidder, price = lot.price, at = now })
  lot.bids[LISTED_BIDS + 1] = nil
end

---@param request lumesh.CentrifugoRequest
function on_rpc(request)
  if request.method ~= "bid" then return false, 404, "unknown method" end
  if request.user == "" then return false, 401, "log in first" end
  if is_over_limit(request.user) then return false, 429, "slow down", "temporary" end
  local bid = type(request.data) == "string" and mix.json_decode(request.data)
  if type(bid) ~= "table" or not is_id(bid.lot) or not is_between(bid.amount, 1, MAX_AMOUNT) then
    return false, 400, "a bid needs a lot and an amount in cents"
  end

  -- Clients cannot write to a lot, so the server makes the change.
  local refusal
  local result, err = access.as_server(update, bid.lot, function(lot)
    -- A client that has lost its response repeats the bid, perhaps after the close.
    if lot and lot.bidder == request.user and lot.price == bid.amount then return lot end
    local now = mix.now_ms()
    if not lot or lot.status ~= "open" or now >= lot.ends_at then
      refusal = "the lot is not open"
    elseif bid.amount <= lot.price then
      refusal = "the bid must exceed " .. lot.price
    else
      lot.bidder, lot.price, lot.ends_at = request.user, bid.amount, math.max(lot.ends_at, now + EXTENSION_MS)
      record_bid(lot, now)
      return lot
    end
  end)
  if not result then return try_again(err) end
  if not result.applied then return false, 409, refusal end
  return { price = bid.amount }
end
