-- The default script for Centrifugo clients. The listener verifies tokens and applies the channel rules and rate limit
-- of the `clients` section before it calls these functions.
--
--   Connecting        requires a token if a key such as token_hmac_secret is configured
--   news#42,43        only users 42 and 43 may subscribe, unless the option user_limited_channels excludes the channel
--   $secrets          requires a subscription token
--   Publishing        requires a publish rule, a publish proxy or the option client_publish
--   Writing to a map  requires map.clients in the history rule, and the approval of the publish proxy if there is one
--   connect_proxy, …  delegate the decision to your backend (see proxies.lua)
--
-- Each function may make asynchronous calls such as mix.http.request. To reject a command, use `return false, 103,
-- "reason"`. A code of 3000 or higher disconnects the client.
--
-- A running node reloads this file within two seconds of a change, without disconnecting clients.

local client_publish = mix.server.option("client_publish")
local proxies = require "proxies"
local limits_users = require("option_patterns")("user_limited_channels")
local has_proxy_for = assert(proxies.handles, "your copy of proxies.lua is outdated; delete it to use the bundled one")

for _, proxy in ipairs({ "map_publish", "map_remove" }) do
  if proxies.has(proxy) then
    error("option " .. proxy .. "_proxy is not supported; set publish_proxy, which also receives writes to maps")
  end
end

-- Returns true if the user is in the list after the channel's last "#", and nil if the channel has no such list.
local function is_listed(channel, user)
  local users = channel:match("#([^#]*)$")
  if not users then return nil end
  for listed in users:gmatch("[^,]+") do
    if listed == user then return true end
  end
  return false
end

-- By default, a client is accepted if its token is valid or no token is required. Define on_connect to add your own
-- checks, at the cost of one Lua call per connection. The request has the fields user, token, claims, data, name,
-- version, channels, headers, transport, protocol and remote_addr. The result may also set user, data and expire_at.
--
--   function on_connect(client_id, request)
--     if request.name == "old app" then return false, 4500, "please update" end
--     return { info = { name = request.claims.name }, channels = { "user." .. request.user } }
--   end

-- Authorizes a subscription. The request has the fields channel, user, data, token, remote_addr and granted, which is
-- true if a subscription token allows the channel. The result may set info, data and expire_at.
function on_subscribe(request)
  if request.granted then return end
  if request.channel:sub(1, 1) == "$" then return false, 103, "permission denied" end
  local listed = is_listed(request.channel, request.user)
  if listed ~= nil and limits_users(request.channel) then
    if not listed then return false, 103, "permission denied" end
  elseif has_proxy_for("subscribe", request.channel) then
    return proxies.decide("subscribe", { user = request.user, channel = request.channel }, request.data)
  end
end

-- Authorizes a publish. The request has the fields channel, user, data, subscribed and remote_addr. The result may set
-- data, tags, skip_history and idempotency_key. A write to a map also has the fields key and removed.
function on_publish(request)
  local has_proxy, is_map = has_proxy_for("publish", request.channel), request.key ~= nil
  if is_map and client_publish == false then return false, 103, "permission denied" end
  if not is_map and client_publish ~= true and not has_proxy then return false, 103, "permission denied" end
  if has_proxy then
    local write = { user = request.user, channel = request.channel, key = request.key, removed = request.removed or nil }
    return proxies.decide("publish", write, request.data)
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
    if not request.token then
      return proxies.renew("sub_refresh", { user = request.user, channel = request.channel })
    end
  end
end

if proxies.has("rpc") then
  function on_rpc(request)
    local result, code, message, kind = proxies.ask("rpc", { user = request.user, method = request.method }, request.data)
    if not result then return false, code, message, kind end
    return proxies.payload(result, "data")
  end
end
