-- mix.access.as_server and mix.access.enforce. The checks themselves are in ../permissions.
local host = ...
local exempt, grant = host.exempt, host.grant
local pcall, error, type, ipairs, yield, internal = pcall, error, type, ipairs, coroutine.yield, mix.access

local function finish(was_exempt, ok, ...)
  if not was_exempt then exempt(false) end
  if not ok then error((...), 0) end
  return ...
end

-- A <close> variable would end the exemption too late: after the handler of an xpcall, and never in a failed coroutine.
local function as_server(fn, ...)
  if type(fn) ~= "function" then error("bad argument #1 to 'as_server' (function expected, got " .. type(fn) .. ")", 2) end
  return finish(exempt(true), pcall(fn, ...))
end
internal.as_server = as_server

-- Any callback can resume a suspended coroutine, so a yield ends its exemption.
function coroutine.yield(...)
  exempt(false)
  return yield(...)
end

-- The unedited access.lua allows only what the node does, so its decisions need not be recorded.
local is_edited
local function has_grants()
  if is_edited == nil then is_edited = host.has_edited_module() end
  return is_edited
end

-- Users edit access.lua to add custom logins and grants. The node therefore runs the module's logins as the
-- server, and allows each operation that the module has allowed.
local function trust(access)
  local login, handshake, sse, refusal, map_refusal = access.login, access.handshake, access.sse, access.refusal, access.map_refusal

  function access.login(...) return as_server(login, ...) end

  function access.handshake(...) return as_server(handshake, ...) end

  function access.sse(client_id, request)
    local accepted, status, body = as_server(sse, client_id, request)
    if not (accepted and has_grants()) then return accepted, status, body end
    for _, channel in ipairs(request.channels) do grant(client_id, "subscribe", channel) end
    return accepted
  end

  function access.refusal(conn, action, channel)
    local err, code = refusal(conn, action, channel)
    if err then return err, code end
    if has_grants() then grant(conn:client_id(), action, channel) end
  end

  function access.map_refusal(conn, channel)
    local err, code = map_refusal(conn, channel)
    if err then return err, code end
    if has_grants() then grant(conn:client_id(), "map_write", channel) end
  end
end

-- Returns the login mode. `supports` lists the features of the calling access.lua, and an outdated copy does not pass it.
function internal.enforce(access, options, supports)
  local login, is_first = host.enforce(options)
  if not is_first then return login end
  if login == "optional" and not (supports and supports.guests) then
    error('access.enforce: login = "optional" needs the bundled access.lua; update or delete your outdated copy of it', 3)
  end
  trust(access)
  -- dispatch.lua calls these functions before on_handshake and on_sse.
  if login == "handshake" or login == "optional" then internal.before_handshake, internal.before_sse = access.handshake, access.sse end
  return login
end
