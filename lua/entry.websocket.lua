-- The default script for a WebSocket listener. Clients send JSON requests:
--
--   {"op":"subscribe","channel":"c"}           → {"op":"subscribe","channel":"c","success":true}
--   {"op":"unsubscribe","channel":"c"}         → {"op":"unsubscribe","channel":"c","success":true}
--   {"op":"publish","channel":"c","data":…}    → {"op":"publish","success":2,"fail":0}
--   {"op":"history","channel":"c"}             → {"op":"history","channel":"c","messages":[…],"position":"…",…}
--   {"op":"presence","channel":"c"}            → {"op":"presence","channel":"c","members":[…],"clients":2,…}
--   {"op":"login","token":"…"}                 → {"op":"login","success":true} (renews the token)
--   {"op":"ping"}                              → {"op":"pong"}
--   anything else                              → {"error":"…","code":"invalid_request","retry":false}
--
-- Subscribe and unsubscribe also accept a list of channels and send one response. After an error, some of the channels
-- may have succeeded. A response repeats the "id" of its request. Subscribers receive the exact bytes that were
-- published: the content of "data" if it is a string, and otherwise its JSON text. With "wait":false, a publish responds
-- with zero counts at once, so distant subscribers do not delay the client's next request.
--
-- On a channel with history, a client can reconnect to any node and recover missed messages with these fields:
--
--   subscribe "positions":true       wraps messages: {"op":"message","channel":"c","data":"…","position":"1k2f9x-3:57"}
--   subscribe "since":"1k2f9x-3:57"  replays later messages, then responds with "position" and "recovered":true
--   subscribe "since":"-20"          replays the last 20 messages, for a client that has no position yet
--   publish "idempotencyKey":"…"     answers a retry with "duplicate":true instead of delivering it; "key" is another name for it
--   publish "ifPosition":"…"         publishes only if the channel ends at this position
--
-- On a durable channel, the cluster can store the position of each of a user's devices (docs/consumers.md):
--
--   subscribe "consumer":"phone"     replays the messages that this consumer has not acknowledged, with positions
--   subscribe "shared":true          lets several tabs use the consumer at once
--   subscribe "acks":true            sends {"op":"acknowledged","channel":"c","position":"…"} when any of them acknowledges
--   subscribe "badge":true           responds with "badge", the number of unread messages, and sends {"op":"badge","channel":"c","count":3}
--   subscribe "replay":false         skips the replay, and responds with "unread" and the "acknowledged" position
--   {"op":"ack","channel":"c","position":"1k2f9x-3:57"} → {"op":"ack","channel":"c","success":true}
--
-- A map keeps the latest value of each key (docs/maps.md):
--
--   subscribe "map":true             sends {"op":"state","channel":"c","entries":[{"key":"k","data":"…"}],"position":"…"},
--                                    then {"op":"change","channel":"c","key":"k","data":"…","position":"…"} or "removed":true
--   {"op":"set","channel":"c","key":"k","data":…}  → {"op":"set","channel":"c","success":true,"position":"…"}
--   {"op":"remove","channel":"c","key":"k"}        → {"op":"remove","channel":"c","success":true,"position":"…"}
--
-- If missed messages cannot be recovered, the client receives {"op":"gap","channel":"c"} and should reload its state.
-- A client without positions is closed with code 1013 instead.
--
-- Clients can also subscribe in the URL (/?channel=c), or with server-sent events: GET /sse?channel=c. See access.lua for
-- access control. A running node reloads this file within two seconds of a change, without disconnecting clients.

local access = require "access"
-- The node also checks each call that this script makes for a client.
access.enforce()

local to_json = mix.json_encode
local operations = {}

-- The error codes (docs/clients.md) after which the same request can succeed later.
local RETRY = { unavailable = true, channel_full = true, rate_limited = true, too_many_connections = true }

-- Functions return no code for an invalid argument. `outcome` is the last result of a write.
local function error_response(reason, code, outcome)
  code = code or "invalid_request"
  local executed = outcome == "refused" and ',"executed":false' or ""
  return '{"error":' .. to_json(reason) .. ',"code":"' .. code .. '","retry":' .. tostring(RETRY[code] == true) .. executed .. "}"
end

-- Returns the named fields of a table as JSON members, each with a leading comma. Nil fields are omitted.
local function json_fields(source, ...)
  local text = ""
  for _, name in ipairs({ ... }) do
    if source[name] ~= nil then text = text .. ',"' .. name .. '":' .. to_json(source[name]) end
  end
  return text
end

function operations.subscribe(conn, request)
  -- conn:subscribe returns after the subscription is active across the cluster and missed messages have been replayed.
  -- With read_ahead, the subscribe requests that are queued behind this one share its round trip to the other nodes.
  local options = { since = request.since, positions = request.positions == true or nil, read_ahead = true }
  options.consumer, options.start, options.shared, options.map = request.consumer, request.start, request.shared, request.map
  options.acks, options.replay, options.badge = request.acks, request.replay, request.badge
  local err, recovery, code = conn:subscribe(request.channel, options)
  if err then return error_response("subscribe: " .. err, code) end
  local recovery_fields = recovery
    and json_fields(recovery, "position", "recovered", "reason", "unread", "acknowledged", "badge", "created") or ""
  return '{"op":"subscribe","channel":' .. to_json(request.channel) .. ',"success":true' .. recovery_fields .. "}"
end

function operations.unsubscribe(conn, request)
  local err = conn:unsubscribe(request.channel)
  if err then return error_response("unsubscribe: " .. err) end
  return '{"op":"unsubscribe","channel":' .. to_json(request.channel) .. ',"success":true}'
end

function operations.ack(conn, request)
  if not request.position then return error_response('ack: "position" is required') end
  -- With read_ahead, the acknowledgements that are queued behind this one share a disk sync.
  local err, code = conn:ack(request.channel, request.position, { read_ahead = true })
  if err then return error_response("ack: " .. err, code) end
  return '{"op":"ack","channel":' .. to_json(request.channel) .. ',"success":true}'
end

local function data_of(request, text)
  -- Other values are copied from the request's text, because decoding and encoding would change large numbers and nulls.
  return type(request.data) == "string" and request.data or mix.json_member(text, "data")
end

function operations.publish(_, request, text)
  local data = data_of(request, text)
  if not data then return error_response('publish: "data" is required') end
  if request.key and request.idempotencyKey then
    return error_response('publish: "key" is another name for "idempotencyKey"; pass only one of them')
  end
  local options = { key = request.idempotencyKey or request.key, if_position = request.ifPosition, wait = request.wait, as_client = true }
  local success, fail, err, position, code, outcome = mix.mesh.publish(request.channel, data, "text", options)
  if err then return error_response("publish: " .. err, code, outcome) end
  local position_field = position and ',"position":' .. to_json(position) or ""
  local duplicate_field = outcome == "duplicate" and ',"duplicate":true' or ""
  return '{"op":"publish","success":' .. success .. ',"fail":' .. fail .. position_field .. duplicate_field .. "}"
end

local function write_options(request)
  return {
    as_client = true, idempotency_key = request.idempotencyKey, only = request.only, if_unchanged_since = request.ifUnchangedSince,
  }
end

local function write_response(request, result, err, code, outcome)
  if not result then return error_response(request.op .. ": " .. err, code, outcome) end
  if not result.applied and (request.only or request.ifUnchangedSince) then
    return error_response(request.op .. ": the condition is not met (" .. result.reason .. ")", "conflict")
  end
  local fields = json_fields(result, "position") .. (result.duplicate and ',"duplicate":true' or "")
  return '{"op":"' .. request.op .. '","channel":' .. to_json(request.channel) .. ',"success":true' .. fields .. "}"
end

-- A client needs no key if the map's clientKey setting chooses it.
function operations.set(_, request, text)
  local data = data_of(request, text)
  if not data then return error_response('set: "data" is required') end
  return write_response(request, mix.map.set(request.channel, request.key or "", data, "text", write_options(request)))
end

function operations.remove(_, request)
  return write_response(request, mix.map.remove(request.channel, request.key or "", write_options(request)))
end

-- Responds to a history or presence request with the fields of its result.
local function query_response(request, json, err, code)
  if not json then return error_response(request.op .. ": " .. err, code) end
  return '{"op":"' .. request.op .. '","channel":' .. to_json(request.channel) .. "," .. json:sub(2)
end

function operations.history(_, request)
  local options = { since = request.since, before = request.before, limit = request.limit, reverse = request.reverse, json = true }
  return query_response(request, mix.mesh.history(request.channel, options))
end

function operations.presence(_, request)
  return query_response(request, mix.mesh.presence(request.channel, { limit = request.limit, json = true }))
end

function operations.login(conn, request)
  if type(request.token) ~= "string" then return error_response('login: "token" must be a string') end
  local err, code = access.login(conn, request.token)
  return err and error_response("login: " .. err, code) or '{"op":"login","success":true}'
end

function operations.ping()
  return '{"op":"pong"}'
end

-- The expected type of "channel" for each operation.
local ONE, MANY = "a string", "a string or a list"
local CHANNEL_TYPE = {
  subscribe = MANY, unsubscribe = MANY, publish = ONE, history = ONE, presence = ONE, ack = ONE, set = ONE, remove = ONE,
}
-- The types of the optional fields that only some operations have.
local OWN_FIELDS = {
  subscribe = {
    positions = "boolean", consumer = "string", start = "string", shared = "boolean", acks = "boolean", replay = "boolean", map = "boolean",
    badge = "boolean",
  },
  ack = { position = "string" },
  publish = { idempotencyKey = "string", ifPosition = "string", wait = "boolean" },
  set = { idempotencyKey = "string", ifUnchangedSince = "string", only = "string" },
  remove = { idempotencyKey = "string", ifUnchangedSince = "string" },
  history = { before = "string", limit = "number", reverse = "boolean" },
  presence = { limit = "number" },
}
-- Fields that have a meaning on other interfaces. They are refused, because the client would rely on their effect.
local UNSUPPORTED_FIELDS = {
  subscribe = { "channels", "patterns", "lastEventId", "presence" },
  unsubscribe = { "channels", "patterns" },
  ack = { "consumer", "positions", "leases" },
  publish = { "channels", "base64", "exclude", "erases", "edit", "ifUnchangedSince", "idempotency_key", "if_position" },
  set = { "base64", "version", "versionEpoch", "ifPosition", "idempotency_key", "if_unchanged_since" },
  remove = { "only", "ifPosition", "idempotency_key", "if_unchanged_since" },
  history = { "withTimes" },
}
-- The channel rule that applies to each operation.
local RULE = { subscribe = "subscribe", history = "subscribe", presence = "subscribe", publish = "publish" }

-- Returns the reason if an optional field has the wrong type or is not supported.
local function check_fields(request)
  if request.since ~= nil and type(request.since) ~= "string" then return '"since" must be a string' end
  if request.key ~= nil and type(request.key) ~= "string" then return '"key" must be a string' end
  local unsupported = UNSUPPORTED_FIELDS[request.op]
  for i = 1, unsupported and #unsupported or 0 do
    local name = unsupported[i]
    if request[name] ~= nil then return '"' .. name .. '" is not supported by this protocol (docs/clients.md)' end
  end
  local types = OWN_FIELDS[request.op]
  if not types then return end
  for name, expected in pairs(types) do
    if request[name] ~= nil and type(request[name]) ~= expected then return '"' .. name .. '" must be a ' .. expected end
  end
end

-- Returns the reason and the error code if the operation is denied on the channel, or on any channel in a list.
local function check_access(conn, op, channel)
  if type(channel) == "string" then return access.refusal(conn, op, channel) end
  for i = 1, #channel do
    if type(channel[i]) == "string" then
      local refusal, code = access.refusal(conn, op, channel[i])
      if refusal then return refusal, code end
    end
  end
end

local function handle_request(conn, request, text)
  local operation = operations[request.op]
  if not operation then
    return error_response('"op" must be one of subscribe, unsubscribe, ack, publish, history, presence, login, ping, set, remove')
  end
  local channel_type, expected = type(request.channel), CHANNEL_TYPE[request.op]
  if expected and channel_type ~= "string" and (channel_type ~= "table" or expected == ONE) then
    return error_response(request.op .. ': "channel" must be ' .. expected)
  end
  local refusal, code = check_fields(request), nil
  if not refusal and RULE[request.op] then refusal, code = check_access(conn, RULE[request.op], request.channel) end
  if not refusal and (request.op == "set" or request.op == "remove") then
    refusal, code = access.map_refusal(conn, request.channel)
  end
  if refusal then return error_response(request.op .. ": " .. refusal, code) end
  return operation(conn, request, text)
end

-- Options of a subscription that a URL with "channel" cannot have. They are refused, because the client would rely on their effect.
local UNSUPPORTED_PARAMETERS = {
  "since", "lastEventId", "positions", "event", "consumer", "start", "shared", "acks", "replay", "map", "patterns",
}

-- Subscribes to the "channel" parameters of a query. Returns the reason, the error code and the HTTP status if that fails.
local function subscribe_from_query(conn, query)
  local channels = {}
  -- mix.parse_str keeps only the last value of a repeated name.
  for pair in query:gmatch("[^&]+") do
    if pair:find("^channel=") then
      local channel = (mix.parse_str(pair) or {}).channel
      if not channel or not utf8.len(channel) then return "the channel parameter is not URL-encoded UTF-8", nil, 400 end
      channels[#channels + 1] = channel
    end
  end
  if #channels == 0 then return end
  for _, name in ipairs(UNSUPPORTED_PARAMETERS) do
    if ("&" .. query):find("&" .. name .. "=", 1, true) then
      return '"' .. name .. '" is not supported in the URL of a WebSocket; send a subscribe request (docs/clients.md)', nil, 400
    end
  end
  local refusal, refusal_code = check_access(conn, "subscribe", channels)
  if refusal then return refusal, refusal_code, 403 end
  local err, _, code = conn:subscribe(channels)
  return err, code
end

function on_handshake(client_id, headers, server)
  local accepted, status, body = access.handshake(headers, server)
  if accepted == false then return false, status, body end
  local query = server.RequestUri:match("%?(.*)")
  if not query or not query:find("channel=", 1, true) then return end
  local conn = mix.websocket()
  local err, code, refusal_status = subscribe_from_query(conn, query)
  if not err then return end
  if refusal_status and not ("&" .. query):find("&explain=true", 1, true) then return false, refusal_status, err end
  -- conn:subscribe has completed the upgrade, or the client has asked for the error as a message.
  conn:send(error_response("subscribe: " .. err, code))
  conn:close(RETRY[code] and 1013 or 1008, "cannot subscribe")
end

-- Accepts a server-sent events client if it may subscribe to all of request.channels.
function on_sse(client_id, request)
  return access.sse(client_id, request)
end

function on_message(msg)
  local conn = mix.websocket()
  local request, err = mix.json_decode(msg.data)
  if err then return conn:send(error_response("not JSON: " .. err)) end
  if type(request) ~= "table" then return conn:send(error_response('expected an object such as {"op":"ping"}')) end
  local response = handle_request(conn, request, msg.data)
  if request.id ~= nil then response = response:sub(1, -2) .. ',"id":' .. to_json(request.id) .. "}" end
  conn:send(response)
end

-- Formats a message for subscribers that requested positions. It runs once per message, not once per subscriber.
function on_publish(channel, message)
  if message.map == "state" then
    return '{"op":"state","channel":' .. to_json(channel) .. ',"entries":' .. message.data .. json_fields(message, "position") .. "}"
  end
  local is_binary = message.type == "binary"
  local data = is_binary and mix.base64_encode(message.data) or message.data
  local extra_fields = json_fields({ type = is_binary and "binary" or nil, position = message.position }, "type", "position")
  if message.map then
    local value = message.map == "remove" and ',"removed":true' or ',"data":' .. to_json(data)
    return '{"op":"change","channel":' .. to_json(channel) .. json_fields(message, "key") .. value .. extra_fields .. "}"
  end
  return '{"op":"message","channel":' .. to_json(channel) .. ',"data":' .. to_json(data) .. extra_fields .. "}"
end

-- Formats the notice that those subscribers receive if missed messages cannot be recovered. The node closes the
-- connections of the channel's other subscribers. For subscribers of patterns, `channel` is nil, and false closes them all.
function on_gap(channel)
  return channel ~= nil and '{"op":"gap","channel":' .. to_json(channel) .. "}"
end

-- Tells a client that its consumer has a gap, a new position or a new badge, or that the cluster has ended its subscription.
function on_consumer_event(client_id, channel, event, value)
  local conn = mix.connection(client_id)
  if not conn then return end
  if event == "gap" then return conn:send(on_gap(channel)) end
  if event == "badge" then return conn:send('{"op":"badge","channel":' .. to_json(channel) .. ',"count":' .. value .. "}") end
  if event == "acknowledged" then
    return conn:send('{"op":"acknowledged","channel":' .. to_json(channel) .. ',"position":"' .. value .. '"}')
  end
  conn:send('{"op":"unsubscribed","channel":' .. to_json(channel) .. ',"reason":"' .. event .. '"}')
end

-- Called after a client has disconnected. Add your own cleanup here.
function on_close(client_id, err)
end
