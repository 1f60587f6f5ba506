---@meta access
-- Lua Language Server annotations for the bundled module that applies the `clients` settings.

---@class lumesh.Access
---@field needs_token boolean True if a token key is set.
local access = {}

---@class lumesh.EnforceOptions
---@field login? "handshake"|"optional"|"message"|"script" How clients log in. The default is "handshake", or "message" on a TCP listener.
---@field timers? "client"|"server" Whose permissions a timer has if a client's callback starts it. The default is "client".
---@field [string] lumesh.UnknownField

---Makes the node check the login, the channel rules and the rate limit at each call that a client's callback makes.
---Call it at the top level of the script.
---@param options? lumesh.EnforceOptions
---@return lumesh.Access
function access.enforce(options) end

---Calls `fn` without the checks of `access.enforce`, and returns its results.
---@param fn function
---@param ... any
---@return any ...
function access.as_server(fn, ...) end

---Authenticates an upgrade request. Return its results from `on_handshake`.
---@param headers table<string, string?>
---@param server lumesh.Upgrade
---@return false? accepted
---@return integer? status
---@return string? body
function access.handshake(headers, server) end

---Authenticates a server-sent events request and checks its channels. Use it as `on_sse`.
---@param client_id string
---@param request lumesh.SseRequest
---@return boolean accepted
---@return integer? status
---@return string? body
function access.sse(client_id, request) end

---Authenticates a connection or renews its token.
---@param conn lumesh.Connection
---@param token string?
---@param headers? table<string, string> Without a token, the one in `clients.token.cookie` is used.
---@return string? err
---@return string? code
function access.login(conn, token, headers) end

---Returns the reason and an error code if the client may not perform the action, and nil if it may.
---@param conn lumesh.Connection
---@param action "subscribe"|"publish"|"history"|"presence"
---@param channel string
---@return string? err
---@return string? code
function access.refusal(conn, action, channel) end

---Returns the reason and an error code if the client may not write to the map now, and nil if it may.
---@param conn lumesh.Connection
---@param channel string
---@return string? err
---@return string? code
function access.map_refusal(conn, channel) end

---Lists a subscribe or publish that your own code denied among the refusals in the console, and in traces.
---@param action "subscribe"|"publish"
---@param channel string
---@param text string The explanation for operators.
---@param reason? string One of the reasons in docs/monitoring.md. The default is "script".
---@return string text
function access.report(action, channel, text, reason) end

return access
