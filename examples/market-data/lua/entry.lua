-- Market data with public price channels and private order channels.
--   {"op":"subscribe","channels":["ticker:BTC-USD"]}  →  {"op":"subscribe","success":true}
--   {"op":"auth","token":"<JWT>"}                     →  {"op":"auth","success":true,"uid":"7"}
--   {"op":"subscribe","channels":["orders"]}          →  subscribes to the user's own orders; requires auth
--   {"op":"unsubscribe","channels":[…]}               →  {"op":"unsubscribe","success":true}
--   {"op":"ping"}                                     →  {"op":"ping","success":true}

-- The node denies every channel until conn:set_user has logged the client in, and then applies clients.subscribe.
local access = require("access").enforce { login = "script" }

local SECRET = mix.server.option("token_secret")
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
  local claims, err = mix.jwt_verify(tostring(message.token), SECRET, { issuer = "exchange", algorithms = { "HS256" } })
  if err then return { error = err } end
  conn:set_user(claims.sub)
  return { success = true, uid = claims.sub }
end

-- Prices are public, so the server subscribes the client to them without a login.
local function subscribe(conn, channel)
  if channel:match("^ticker:") then return access.as_server(conn.subscribe, conn, channel) end
  return conn:subscribe(channel)
end

function operations.subscribe(conn, message)
  local channels, problem = channels_of(conn, message)
  if not channels then return { error = problem } end
  for _, channel in ipairs(channels) do
    local err = subscribe(conn, channel)
    if err then return { success = false, error = err } end
  end
  return { success = true }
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
