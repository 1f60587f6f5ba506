-- Calls a backend in the format of Centrifugo's HTTP proxies. Listener options:
--   connect_proxy, refresh_proxy, subscribe_proxy, sub_refresh_proxy, publish_proxy, rpc_proxy    one URL each
--   proxy_http_headers             request headers of the client to forward, such as "Cookie, Authorization"
--   proxy_emulated_headers         headers from the client's connect command to forward
--   proxy_static_headers           headers to send with every request, as one "Name: value" per line
--   proxy_include_connection_meta  true sends the connection's `meta` with every request after connect
--   proxy_timeout                  request timeout in seconds (default 1)
--   proxy_allow_empty_response     true lets the response `{}` allow a subscribe, publish or RPC, as Centrifugo does
--   proxy_refresh_grace            seconds to extend an expiry while a refresh proxy is unavailable (default 0; Centrifugo uses 60)
-- The options for headers, meta and the timeout also exist for each proxy. For example, rpc_proxy_timeout replaces proxy_timeout.
-- subscribe_proxy_channels, sub_refresh_proxy_channels, publish_proxy_channels and rpc_proxy_methods limit a proxy to the
-- patterns of option_patterns.lua. Further proxies of those kinds are numbered from 2, as in rpc_2_proxy and
-- rpc_2_proxy_methods. The first proxy that matches is called.
-- A failed request or a malformed response refuses the client's command. Payloads are passed on as JSON text and never re-encoded.

local option = mix.server.option
local read_scope = require "option_patterns"
local KINDS = { "connect", "refresh", "subscribe", "sub_refresh", "publish", "rpc" }
local SCOPE_OPTIONS = { subscribe = "channels", sub_refresh = "channels", publish = "channels", rpc = "methods" }
local INTERNAL, NOT_AVAILABLE, EXPIRED, BAD_REQUEST = 100, 108, 110, 3501
-- Keys in the connection's context.
local HEADERS, TRANSPORT, META = "proxy_http_headers", "proxy_transport", "proxy_meta"

local allow_empty = option("proxy_allow_empty_response")

local refresh_grace = math.tointeger(tonumber(option("proxy_refresh_grace") or 0) or -1)
if not refresh_grace or refresh_grace < 0 then
  error("option proxy_refresh_grace: expected a whole number of seconds")
end

local function has(proxy) return (option(proxy .. "_proxy") or "") ~= "" end

local function header_names(name)
  local names = {}
  for header in tostring(option(name) or ""):gmatch("[^%s,]+") do names[header:lower()] = true end
  return names
end

local BODY_HEADERS = { ["content-type"] = true, ["content-length"] = true, ["transfer-encoding"] = true }

-- The errors do not quote the text, because it usually contains credentials.
local function static_headers(name)
  local headers, number = {}, 0
  for line in (tostring(option(name) or "") .. "\n"):gmatch("(.-)\r?\n") do
    number = number + 1
    local header, value = line:match("^%s*([%w!#$%%&'*+.^_`|~-]+):[ \t]*(%C-)[ \t]*$")
    local where = "option " .. name .. ", line " .. number
    if header then
      header = header:lower()
      if BODY_HEADERS[header] then error(where .. ": lumesh sets " .. header .. " itself; remove this line") end
      if headers[header] then error(where .. ": an earlier line has the same header name") end
      headers[header] = value
    elseif line:find("%S") then
      error(where .. ': expected "Name: value"')
    end
  end
  return headers
end

-- Returns the settings of one proxy, or the shared settings if `proxy` is nil.
local function read_settings(proxy)
  local function name_of(setting)
    local own = proxy and proxy .. "_proxy_" .. setting
    return own and option(own) ~= nil and own or "proxy_" .. setting
  end
  local timeout = tonumber(option(name_of("timeout")) or 1)
  if not timeout or timeout <= 0 then
    error("option " .. name_of("timeout") .. ": expected a positive number of seconds")
  end
  local http, emulated = name_of("http_headers"), name_of("emulated_headers")
  local shares_headers = http == "proxy_http_headers" and emulated == "proxy_emulated_headers"
  return {
    timeout = timeout,
    include_meta = option(name_of("include_connection_meta")),
    static_headers = static_headers(name_of("static_headers")),
    http_headers = header_names(http),
    emulated_headers = header_names(emulated),
    headers_key = shares_headers and HEADERS or HEADERS .. ":" .. proxy,
  }
end

local shared = read_settings(nil)
local keeps_meta = shared.include_meta
-- The settings that select the headers to forward, by the key under which a connection stores those headers.
local header_lists = { [HEADERS] = shared }

local function is_http_url(text)
  local authority = text:lower():match("^%s*https?://([^/?#]*)")
  local host = authority and authority:match("([^@%s]+)%s*$")
  return host and host:sub(1, 1) ~= ":" and mix.parse_url("//" .. host)
end

-- The settings of the proxies of each kind, in the order of their numbers.
local routes = {}
for _, kind in ipairs(KINDS) do
  local list, proxy, scope = {}, kind, SCOPE_OPTIONS[kind]
  routes[kind] = list
  while has(proxy) do
    local settings = read_settings(proxy)
    -- The error does not quote the value, which may contain a password.
    if not is_http_url(tostring(option(proxy .. "_proxy"))) then
      error("option " .. proxy .. "_proxy: expected an http or https URL, such as http://backend:3000/" .. kind)
    end
    settings.name, settings.selects = proxy, scope and read_scope(proxy .. "_proxy_" .. scope)
    list[#list + 1], header_lists[settings.headers_key] = settings, settings
    keeps_meta = keeps_meta or settings.include_meta
    if not scope then break end
    proxy = kind .. "_" .. (#list + 1)
  end
end

-- Returns the settings of the proxy for a channel or method, or nil if it has none. A script can also define other kinds.
local function route(kind, name)
  if not routes[kind] then return has(kind) and shared or nil end
  for _, settings in ipairs(routes[kind]) do
    if not settings.selects or settings.selects(name or "") then return settings end
  end
end

local function handles(kind, name) return route(kind, name) ~= nil end

local function has_any()
  for _, proxy in ipairs(KINDS) do
    if has(proxy) then return true end
  end
  return false
end

-- Reading a response. Decoding to Lua tables would lose nulls and large integers, so values are cut out of the text.

local function malformed(cause) error({ malformed = cause }) end

-- Returns the position of the quote that closes the string opened at `pos`.
local function string_end(json, pos)
  repeat
    pos = json:find('["\\]', pos + 1)
    local is_escape = json:byte(pos) == 92
    if is_escape then pos = pos + 1 end
  until not is_escape
  return pos
end

-- Returns the position of the last character of the value that starts at `pos`.
local function value_end(json, pos)
  if not json:sub(pos, pos):find('["[{]') then return json:find("[%s,}]", pos) - 1 end
  local depth = 0
  while true do
    local char = json:sub(pos, pos)
    if char == '"' then
      pos = string_end(json, pos)
    else
      depth = depth + ((char == "{" or char == "[") and 1 or -1)
    end
    if depth == 0 then return pos end
    pos = json:find('[%[%]{}"]', pos + 1)
  end
end

-- Returns the JSON text of each member of a valid JSON object. Null members are omitted unless `keep_null` is set.
local function members(json, label, keep_null)
  if not json:find("^%s*{") then malformed(label .. " must be an object") end
  local texts = {}
  local pos = json:find('"', 1, true)
  while pos do
    local name_end = string_end(json, pos)
    local first = json:find("[^%s:]", name_end + 1)
    local last = value_end(json, first)
    local text = json:sub(first, last)
    if keep_null or text ~= "null" then texts[mix.json_decode(json:sub(pos, name_end))] = text end
    pos = json:find('"', last + 1, true)
  end
  return texts
end

-- Field names are case-insensitive, as in Centrifugo.
local function fields_of(json, label)
  local fields = {}
  for name, text in pairs(members(json, label)) do fields[name:lower()] = text end
  return fields
end

local function field(fields, name, expected)
  if fields[name] == nil then return nil end
  local value = mix.json_decode(fields[name])
  if type(value) ~= expected then malformed(name .. " must be a " .. expected) end
  return value
end

-- Returns a payload that is given as JSON in `name` or as base64 in `b64<name>`.
local function payload_of(fields, name)
  local base64 = field(fields, "b64" .. name, "string")
  if base64 == nil or base64 == "" then return fields[name] end
  return mix.base64_decode(base64) or malformed("b64" .. name .. " must be base64")
end

local function expiry_of(fields)
  local expire_at = field(fields, "expire_at", "number")
  return expire_at and math.max(expire_at, 0)
end

-- Merges `channels` and `subs` into one table of subscription options by channel.
local function channels_of(fields)
  local channels = {}
  if fields.channels then
    if fields.channels:sub(1, 1) ~= "[" then malformed("channels must be a list") end
    for _, channel in pairs(mix.json_decode(fields.channels)) do
      if type(channel) ~= "string" then malformed("channels must contain only strings") end
      channels[channel] = {}
    end
  end
  for channel, text in pairs(members(fields.subs or "{}", "subs", true)) do
    local sub = text == "null" and {} or fields_of(text, "each value in subs")
    local info, data = payload_of(sub, "info"), payload_of(sub, "data")
    channels[channel] = {
      b64info = info and mix.base64_encode(info),
      b64data = data and mix.base64_encode(data),
      expire_at = expiry_of(sub),
      override = field(sub, "override", "table"),
    }
  end
  return next(channels) and channels or nil
end

local function read_result(text)
  local fields = fields_of(text, "result")
  local user = fields.user
  -- A numeric user ID keeps its digits.
  if user and not user:find("^%-?%d+$") then user = field(fields, "user", "string") end
  for _, tag in pairs(members(fields.tags or "{}", "tags")) do
    if tag:sub(1, 1) ~= '"' then malformed("tags must contain only strings") end
  end
  return {
    user = user,
    info = payload_of(fields, "info"),
    data = payload_of(fields, "data"),
    meta = fields.meta,
    expired = field(fields, "expired", "boolean"),
    expire_at = expiry_of(fields),
    channels = channels_of(fields),
    override = field(fields, "override", "table"),
    skip_history = field(fields, "skip_history", "boolean"),
    idempotency_key = field(fields, "idempotency_key", "string"),
    tags = fields.tags,
    version = field(fields, "version", "number"),
    -- These two stay JSON text, because they mean nothing unless the request is a write to a map.
    key = fields.key,
    key_mode = fields.key_mode,
  }
end

-- Returns { refusal = { code, reason, kind } }, { result = …, text = … }, or { is_empty = … } if the response has neither.
local function read_response(body)
  local _, cause = mix.json_decode(body)
  if cause then malformed(cause) end
  local response = fields_of(body, "the response")
  if response.disconnect then
    local fields = fields_of(response.disconnect, "disconnect")
    return { refusal = { field(fields, "code", "number") or 0, field(fields, "reason", "string"), "disconnect" } }
  end
  if response.error then
    local fields = fields_of(response.error, "error")
    local code = field(fields, "code", "number") or 0
    local kind = field(fields, "temporary", "boolean") and "temporary" or "error"
    return { refusal = { code > 0 and code or INTERNAL, field(fields, "message", "string"), kind } }
  end
  if response.result then return { result = read_result(response.result), text = response.result } end
  return { is_empty = next(response) == nil }
end

-- Sending a request.

-- Protobuf clients may send any bytes. Data that is not JSON is sent as base64, so that it cannot inject other fields.
local function data_field(data)
  if data == nil or data == "" then return "" end
  local _, cause = mix.json_decode(data)
  if cause then return ',"b64data":"' .. mix.base64_encode(data) .. '"' end
  return ',"data":' .. data
end

local function warn(proxy, cause) mix.log(mix.WARN, proxy .. "_proxy failed: " .. cause) end

-- Returns the response as read_response does. After a failure it returns nil, and true if the backend was unavailable.
local function call(proxy, request, data)
  local conn, settings = mix.connection(), route(proxy, proxy == "rpc" and request.method or request.channel)
  if not settings and has(proxy) then
    if proxy == "subscribe" or proxy == "publish" then
      warn(proxy,
        proxy .. "_proxy_channels does not include the channel; check proxies.handles first, as the bundled entry.centrifuge.lua does")
    end
    return { refusal = { NOT_AVAILABLE, "not available", "error" } }
  end
  settings = settings or shared
  local proxy_name = settings.name or proxy
  request.client = conn:client_id()
  for name, value in pairs(conn:context_value(TRANSPORT) or {}) do request[name] = value end
  local meta = settings.include_meta and proxy ~= "connect" and conn:context_value(META)
  local body = mix.json_encode(request):sub(1, -2) .. data_field(data) .. (meta and ',"meta":' .. meta or "") .. "}"
  local headers = {}
  -- As in Centrifugo, a forwarded header overrides a static one.
  for name, value in pairs(settings.static_headers) do headers[name] = value end
  for name, value in pairs(conn:context_value(settings.headers_key) or {}) do headers[name:lower()] = value end
  headers["content-type"] = "application/json"
  local url = option(proxy_name .. "_proxy")
  local resp, err = mix.http.request("POST", url, { headers = headers, body = body, timeout = settings.timeout })
  if err or resp.status_code ~= 200 then
    warn(proxy_name, err and tostring(err) or "expected status 200, got " .. resp.status_code)
    return nil, err ~= nil or resp.status_code >= 500 or resp.status_code == 429
  end
  local ok, response = pcall(read_response, resp.body)
  if ok then return response end
  if type(response) ~= "table" then error(response, 0) end
  warn(proxy_name, "malformed response: " .. response.malformed)
  return nil, false
end

-- Returns a response with a result, or nil followed by the code, reason and kind of the refusal.
local function request_result(proxy, request, data)
  local response = call(proxy, request, data)
  if not response then return nil, INTERNAL end
  if response.refusal then return nil, response.refusal[1], response.refusal[2], response.refusal[3] end
  if response.result then return response end
  if allow_empty and response.is_empty and proxy ~= "connect" then return { result = {}, text = "{}" } end
  warn(proxy, "the response has no result, error or disconnect field")
  return nil, proxy == "connect" and BAD_REQUEST or INTERNAL
end

-- Functions for entry scripts.

-- Maps each table that `ask` returned to its exact payloads.
local raw_payloads = setmetatable({}, { __mode = "k" })

-- Returns the decoded `result`, or nil followed by the values that the callback should return after `false`.
local function ask(proxy, request, data)
  local response, code, reason, kind = request_result(proxy, request, data)
  if not response then return nil, code, reason, kind end
  local decoded = mix.json_decode(response.text)
  raw_payloads[decoded] = response.result
  return decoded
end

-- Returns a payload of a result from `ask`. The `data` and `info` payloads are exactly as the backend wrote them.
local function payload(result, name)
  if raw_payloads[result] and (name == "data" or name == "info") then return raw_payloads[result][name] end
  if result["b64" .. name] then return mix.base64_decode(result["b64" .. name]) end
  return result[name] ~= nil and mix.json_encode(result[name]) or nil
end

-- Replaces the connection's `meta`, which is JSON text. Nil keeps the current value.
local function keep_meta(meta)
  if keeps_meta and meta then mix.connection():set_context_value(META, meta) end
end

-- Returns the name of a field in a publish result that lumesh cannot apply, or nil.
local function unsupported_field(request, result)
  local function is_set(json) return json ~= nil and json ~= '""' end
  if (result.version or 0) ~= 0 then return "version" end
  if request.key == nil then return nil end
  if is_set(result.key) and mix.json_decode(result.key) ~= request.key then return "key" end
  return is_set(result.key_mode) and "key_mode" or nil
end

-- The node warns about unknown fields in a result, except those in the set that is the first item of its metatable.
-- A backend may send fields that only this module or the calling script reads, such as `meta`.
local function mark_backend_fields(result)
  local names = {}
  for name in pairs(result) do names[name] = true end
  return setmetatable(result, { names })
end

-- Returns the return values for on_connect, on_subscribe or on_publish.
local function decide(proxy, request, data)
  local response, code, reason, kind = request_result(proxy, request, data)
  if not response then return false, code, reason, kind end
  local result = response.result
  local unsupported = proxy == "publish" and unsupported_field(request, result)
  if unsupported then
    warn(proxy, "result." .. unsupported .. " is not supported; remove it from the response")
    return false, NOT_AVAILABLE
  end
  local expire_at = proxy ~= "publish" and result.expire_at or 0
  if expire_at > 0 and expire_at <= os.time() then return false, EXPIRED end
  if proxy == "connect" then keep_meta(result.meta) end
  return mark_backend_fields(result)
end

-- Returns the return values for on_refresh or on_sub_refresh.
local function renew(proxy, request)
  local response, is_unavailable = call(proxy, request)
  if is_unavailable and refresh_grace > 0 then return { expire_at = os.time() + refresh_grace } end
  local result = response and response.result
  if not result or result.expired then return false end
  local expire_at = result.expire_at or 0
  if proxy == "refresh" then
    -- As in Centrifugo, a connection needs a new expiry time, while a subscription without one no longer expires.
    if expire_at == 0 then return false end
    keep_meta(result.meta)
  end
  return { expire_at = expire_at, info = result.info }
end

-- Stores the headers to forward. A request header overrides an emulated header of the same name.
local function keep_headers(headers, client_headers)
  for key, lists in pairs(header_lists) do
    local forwarded = {}
    for name, value in pairs(client_headers or {}) do
      if lists.emulated_headers[name:lower()] then forwarded[name:lower()] = value end
    end
    for name, value in pairs(headers) do
      if lists.http_headers[name:lower()] then forwarded[name:lower()] = value end
    end
    if next(forwarded) then mix.connection():set_context_value(key, forwarded) end
  end
end

-- Stores the parts of an on_connect request that every later proxy request needs.
local function remember(request)
  keep_headers(request.headers, request.client_headers)
  keep_meta(request.meta)
  local transport = { transport = request.transport, protocol = request.protocol, encoding = "json" }
  mix.connection():set_context_value(TRANSPORT, transport)
end

return {
  has = has,
  has_any = has_any,
  handles = handles,
  ask = ask,
  decide = decide,
  renew = renew,
  payload = payload,
  remember = remember,
  keep_headers = keep_headers,
  keep_meta = keep_meta,
}
