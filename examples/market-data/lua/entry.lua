-- Market data with public price channels and private order channels.
--   {"op":"subscribe","channels":["ticker:BTC-USD"]}  →  {"op":"subscribe","success":true}
--   {"op":"auth","token":"<JWT>"}                     →  {"op":"auth","success":true,"uid":"7"}
--   {"op":"subscribe","channels":["orders"]}          →  subscribes to the user's own orders; requires auth
--   {"op":"unsubscribe","channels":[…]}               →  {"op":"unsubscribe","success":true}
--   {"op":"ping"}                                     →  {"op":"ping","success":true}

-- A client without a token is a guest. The node applies clients.subscribe to guests and traders alike.
local access = require("access").enforce { login = "optional" }

local SYMBOLS = {
  ["BTC-USD"] = true, ["ETH-USD"] = true, ["SOL-USD"] = true, ["LTC-USD"] = true, ["BCH-USD"] = true, ["XMR-USD"] = true,
  ["XAU-USD"] = true, ["XAG-USD"] = true, ["XPT-USD"] = true, ["XPD-USD"] = true, ["USD-JPY"] = true, ["EUR-JPY"] = true,
}

-- Maps the name that a client requests to a channel, or returns nil and an error.
local function channel_of(conn, name)
  local symbol = type(name) == "string" and name:match("^ticker:(.+)$")
  if symbol then
    if SYMBOLS[symbol] then return name end
    return nil, "no such symbol: " .. symbol
  end
  if name == "orders" then
    local uid = conn:user()
    if not uid then return nil, "authentication required" end
    return "orders:" .. uid
  end
  return nil, "no such channel"
end

local function channels_of(conn, message)
  if type(message.channels) ~= "table" or #message.channels == 0 then return nil, "channels must be a list" end
  local channels = {}
  for i, name in ipairs(message.channels) do
    local channel, problem = channel_of(conn, name)
    if not channel then return nil, problem end
    channels[i] = channel
  end
  return channels
end

local operations = {}

function operations.auth(conn, message)
  local err = access.login(conn, tostring(message.token))
  if err then return { error = err } end
  return { success = true, uid = conn:user() }
end

function operations.subscribe(conn, message)
  local channels, problem = channels_of(conn, message)
  if not channels then return { error = problem } end
  local err = conn:subscribe(channels)
  return { success = err == nil, error = err }
end

function operations.unsubscribe(conn, message)
  local channels, problem = channels_of(conn, message)
  if not channels then return { error = problem } end
  local err = conn:unsubscribe(table.unpack(channels))
  return { success = err == nil, error = err }
end

function operations.ping()
  return { success = true }
end

function on_message(msg)
  local conn = mix.websocket()
  local message = mix.json_decode(msg.data)
  local operation = type(message) == "table" and operations[message.op]
  if not operation then return conn:send('{"error":"op must be auth, subscribe, unsubscribe or ping"}') end
  local reply = operation(conn, message)
  reply.op = message.op
  conn:send(mix.json_encode(reply))
end
