-- Who may do what, for clients of Centrifugo's protocol. Tokens were checked before these functions are called.
--   without a secret in `options`    anybody may connect and subscribe
--   with token_hmac_secret or so     a token is needed
--   news#42,43                       only users 42 and 43 may subscribe
--   $secrets                         only with a subscription token
--   publishing                       refused, unless a publish rule is set or the option client_publish is true
--   the `clients` section            the listener applies its channel rules and rate limit before it calls this script
--   connect_proxy  http://…          asks your back end, as Centrifugo does; see proxies.lua for the others
-- Each function may wait (mix.http, mix.redis …). `return false, 103, "why"` says no; codes from 3000 on disconnect.
-- Edit this file while the node runs: it is taken over within two seconds, and nobody is disconnected.

local client_publish = mix.server.option("client_publish") == true
local proxies = require "proxies"

-- Whether the user is in the list behind the last "#" of a channel; nil when there is none.
local function is_listed(channel, user)
  local users = channel:match("#([^#]*)$")
  if not users then return nil end
  for listed in users:gmatch("[^,]+") do
    if listed == user then return true end
  end
  return false
end

-- Who has the right token, or needs none, is let in. With a function of this name you decide; without one, connecting costs less.
-- request: user, token, claims (of the token), data, name, version, channels, headers, transport, protocol, remote_addr.
-- function on_connect(client_id, request)
--   if request.name == "old app" then return false, 4500, "please update" end
--   return { info = { name = request.claims.name }, channels = { "user." .. request.user } }   -- also: user, data, expire_at
-- end

-- request: channel, user, data, token, granted (a subscription token allows it), remote_addr.
-- May return { info = …, data = …, expire_at = … }.
function on_subscribe(request)
  if request.granted then return end
  if request.channel:sub(1, 1) == "$" or is_listed(request.channel, request.user) == false then
    return false, 103, "permission denied"
  end
  if proxies.has("subscribe") and not request.channel:find("#", 1, true) then
    return proxies.decide("subscribe", { user = request.user, channel = request.channel }, request.data)
  end
end

-- request: channel, user, data, subscribed, remote_addr. May return { data = …, tags = …, skip_history = …, idempotency_key = … }.
function on_publish(request)
  local has_proxy = proxies.has("publish")
  if not client_publish and not has_proxy then return false, 103, "permission denied" end
  if has_proxy then
    return proxies.decide("publish", { user = request.user, channel = request.channel }, request.data)
  end
end

if proxies.has_any() then
  function on_connect(_, request)
    proxies.remember(request)
    -- `claims` is set only if the listener has verified the token.
    if request.claims or not proxies.has("connect") then return end
    -- On /sse the token may come from the Authorization header, which the backend can verify itself.
    if request.token ~= "" and request.transport ~= "event_source" then return false, 3500, "invalid token" end
    local channels = #request.channels > 0 and request.channels or nil
    return proxies.decide("connect", { name = request.name, version = request.version, channels = channels }, request.data)
  end

  function on_refresh(request)
    if request.token then return proxies.keep_meta(request.meta) end
    if proxies.has("refresh") then return proxies.renew("refresh", { user = request.user }) end
    return false
  end
end

if proxies.has("sub_refresh") then
  function on_sub_refresh(request)
    if not request.token then return proxies.renew("sub_refresh", { user = request.user, channel = request.channel }) end
  end
end

if proxies.has("rpc") then
  function on_rpc(request)
    local result, code, message, kind = proxies.ask("rpc", { user = request.user, method = request.method }, request.data)
    if not result then return false, code, message, kind end
    return proxies.payload(result, "data")
  end
end
