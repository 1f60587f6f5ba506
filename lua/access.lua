-- Applies the `clients` section and the listener's `options` (docs/authentication.md) to connections:
--   clients.token.*              token_hmac_secret, …    clients must present a JSON Web Token
--   clients.subscribe            subscribe               channels that clients may subscribe to; default: all, for this machine only
--   clients.publish              publish                 channels that clients may publish to; default: none, except that a listener
--                                                        on loopback without a key or subscribe rule allows all
--   clients.publishesPerSecond   publishes_per_second    limit for one user, or for one anonymous connection
-- To use it in your own script, start with `local access = require("access").enforce()`.

local access = {}

local needs_token, has_publish_rule = mix.access.setup()
if not has_publish_rule and not mix.server.is_local() then
  mix.log(mix.INFO, "clients cannot publish on this listener; set clients.publish to allow it")
end

-- True if a token key is set.
access.needs_token = needs_token
local is_enforced, admits_guests = false, false

-- Makes the node check the login, the channel rules and the rate limit at each call that a client's callback makes.
-- docs/scripting.md describes the options. Returns this module. If you add grants to the functions below, the node honors
-- each one for the call that follows it.
function access.enforce(options)
  admits_guests = mix.access.enforce(access, options, { guests = true }) == "optional"
  is_enforced = true
  return access
end

-- Calls `fn` without the checks of access.enforce, and returns its results.
function access.as_server(fn, ...)
  return mix.access.as_server(fn, ...)
end

-- Authenticates a connection with its first token or a renewed one. Returns the reason and an error code
-- (docs/clients.md) if the token is rejected. Without a token, it looks for clients.token.cookie in `headers`, which may be nil.
function access.login(conn, token, headers)
  if not needs_token then return "this listener does not use tokens, so there is no need to log in", "invalid_request" end
  local user, expires_or_error, code = mix.access.verify(token, conn:user(), headers, conn:client_id())
  if not user then return expires_or_error, code end
  conn:set_user(user)
  conn:close_after(expires_or_error and math.max(0, expires_or_error - os.time()), 4401, "the token has expired")
  conn:set_context_value("logged_in", true)
end

local function query_parameter(uri, name)
  local url = mix.parse_url(uri)
  return url and url.query and url.query[name]
end

-- Returns the reason and an error code if the client may not connect. The token comes from the URL (?token=…), from the
-- `Authorization: Bearer …` header, or from the cookie.
local function authenticate(conn, headers, uri)
  if not needs_token or mix.access.is_authenticated() then return end
  local token = query_parameter(uri, "token") or (headers["Authorization"] or ""):match("^[Bb]earer +(%S+)$")
  if type(token) ~= "string" or (token == "" and admits_guests) then token = nil end
  local err, code = access.login(conn, token, headers)
  if code == "token_missing" and admits_guests then return end
  return err, code
end

-- How a client learns that it should connect again later. After any other refusal, it needs a new token.
local CLOSE_CODES = { too_many_connections = 4429, unavailable = 1013 }

local HTTP_STATUSES = { too_many_connections = 429, unavailable = 503 }

local function http_status(code)
  return HTTP_STATUSES[code] or 401
end

-- Implements on_handshake. Browsers hide the response to a refused upgrade, so a client that adds explain=true to the URL
-- is upgraded instead, receives the error as a message, and is closed.
function access.handshake(headers, server)
  local conn = mix.connection()
  local err, code = authenticate(conn, headers, server.RequestUri)
  if not err then return end
  if query_parameter(server.RequestUri, "explain") == "true" then
    conn:send(mix.json_encode { error = err, code = code, retry = CLOSE_CODES[code] ~= nil })
    conn:close(CLOSE_CODES[code] or 4401, err)
  end
  return false, http_status(code), err
end

-- Lists a refused "subscribe" or "publish" in the console and in traces, and returns `text`. access.refusal calls this
-- function. Call it yourself if your script has custom rules.
function access.report(action, channel, text, reason)
  mix.access.report(action, channel, reason or "script", text)
  return text
end

-- Returns the reason and an error code if the client may not "subscribe" or "publish" to the channel, and nil if it may.
-- The actions "history" and "presence" follow the subscribe rule. An allowed "publish" counts toward the rate limit.
function access.refusal(conn, action, channel)
  -- Without access.enforce, the login is part of the context, so a script can log a client out by clearing the context.
  if needs_token and not is_enforced and not conn:context_value("logged_in") then
    return access.report(action, channel, "log in first", "unauthenticated"), "token_missing"
  end
  local text, code, reason = mix.access.denial(conn:client_id(), action, channel)
  if text then return access.report(action, channel, text, reason), code end
end

-- Returns the reason and an error code if the client may not write to a map now. The map's own `clients` setting and
-- clients.mapWrite replace the publish rule. The as_client option of mix.map.set and mix.map.remove applies both.
function access.map_refusal(conn, channel)
  local refusal, code = access.refusal(conn, "subscribe", channel)
  if refusal then return refusal, code end
  local text, guest_code, reason = mix.access.guest_write_denial(conn:client_id())
  if text then return access.report("publish", channel, text, reason), guest_code end
  local limit = mix.access.exceeded_rate(conn:user(), conn:client_id())
  if limit then
    return access.report("publish", channel, "more than " .. limit .. " publishes per second", "rate_limit"), "rate_limited"
  end
end

-- Implements on_sse. The client must be allowed to subscribe to every requested channel.
function access.sse(client_id, request)
  local conn = mix.connection(client_id)
  local err, code = authenticate(conn, request.headers, request.uri)
  if err then return false, http_status(code), err end
  for _, channel in ipairs(request.channels) do
    local refusal = access.refusal(conn, "subscribe", channel)
    if refusal then return false, 403, refusal end
  end
  return true
end

return access
