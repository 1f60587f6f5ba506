---@meta lumesh.test
-- Lua Language Server annotations for the tests that `lumesh test` runs.

---@class lumesh.TestOptions
---@field nodes? integer The number of nodes, 1 to 16. The default is 1.
---@field clock? "real"|"manual" With "manual", only `t:advance` moves the scripts' clock.
---@field set? table<string, any> Settings to override, by path.
---@field skip? boolean|string Skips the test, optionally with a reason.

---@class lumesh.TokenOptions
---@field user? string
---@field claims? table Additional claims.
---@field listener? integer The position in `servers`, starting at 1.

---@class lumesh.ConnectOptions: lumesh.TokenOptions
---@field node? integer The node's number, starting at 1.
---@field token? string A token to send instead of a generated one.
---@field path? string The URL path and query.
---@field headers? table<string, string>
---@field protocols? string[] WebSocket subprotocols to offer.

---@class lumesh.CentrifugeOptions: lumesh.TokenOptions
---@field node? integer The node's number, starting at 1.
---@field token? string A token to send instead of a generated one.
---@field headers? table<string, string>
---@field data? any The data of the connect command.

---@class lumesh.SseOptions: lumesh.TokenOptions
---@field channels string[]
---@field node? integer The node's number, starting at 1.
---@field token? string A token to send instead of a generated one.
---@field query? table<string, string> Other parameters of the URL, such as `since`.
---@field headers? table<string, string>

---@class lumesh.FakeRequest
---@field method string
---@field url string The URL, including the query.
---@field headers table<string, string?> Lookups are case-insensitive.
---@field body string

---@class lumesh.FakeResponse
---@field status_code? integer The default is 200.
---@field headers? table<string, string>
---@field body? string|table A table is encoded as JSON.

---@class lumesh.Test
local t = {}

---Connects a client. With `user` or `claims`, the client sends a valid token.
---@param options? lumesh.ConnectOptions
---@return lumesh.TestClient
function t:connect(options) end

---Connects centrifuge-js, by default to the first listener that serves it.
---@param options? lumesh.CentrifugeOptions
---@return lumesh.CentrifugeClient? client
---@return string? err
---@return integer? code
function t:centrifuge(options) end

---Requests server-sent events, and waits for the event `ready`.
---@param options lumesh.SseOptions
---@return lumesh.SseClient? client
---@return string? err
---@return integer? status
function t:sse(options) end

---Calls a method of the API, as `mix.api.call` does.
---@param method string
---@param params? table
---@param options? { node?: integer }
---@return table? result
---@return string? err
---@return string? code
function t:call(method, params, options) end

---Runs a script's `on_call` as a backend does. With `user`, the call has that API user's name and roles.
---@param method string
---@param data? any
---@param options? { node?: integer, user?: string, script?: string }
---@return any result
---@return string? err
---@return integer|string|nil code The code of the script's refusal, or the name of an API error.
function t:call_script(method, data, options) end

---Passes all later `mix.http` requests of the scripts to `handler`. It returns a response, or `nil, err` for a failed connection.
---@param handler fun(request: lumesh.FakeRequest): lumesh.FakeResponse?, string?
function t:fake_http(handler) end

---Asserts that a WebSocket upgrade is rejected, and returns the response body.
---@param options? lumesh.ConnectOptions
---@param status? integer
---@return string
function t:expect_rejected(options, status) end

---Returns a valid token.
---@param options? lumesh.TokenOptions
---@return string
function t:token(options) end

---Publishes as a backend does, and returns the number of subscribers reached. A table is encoded as JSON.
---@param channel string
---@param data string|table
---@param options? { node?: integer, type?: lumesh.MessageType }
---@return integer
function t:publish(channel, data, options) end

---Waits in real time.
---@param seconds number
function t:wait(seconds) end

---Moves the scripts' clocks forward, and runs the timers and deadlines that become due.
---@param seconds number
function t:advance(seconds) end

---Reloads the scripts of one node, or of all nodes.
---@param node? integer
function t:reload(node) end

---Shuts a node down gracefully.
---@param node integer
function t:stop(node) end

---Stops a node as a crash does, and waits until the other nodes have noticed.
---@param node integer
function t:kill(node) end

---Asserts that two values are deeply equal.
---@param actual any
---@param expected any
function t:equal(actual, expected) end

---@class lumesh.TestClient
local client = {}

---Sends a message. A table is encoded as JSON.
---@param data string|table
---@param message_type? lumesh.MessageType
function client:send(data, message_type) end

---Waits for the next message. A TCP client reads `length` bytes, or one line.
---@param length? integer
---@return string data
---@return lumesh.MessageType? type
function client:receive(length) end

---Asserts that the next message equals a string, or is JSON with at least the fields of a table. Returns the message.
---@param expected string|table
---@return any
function client:expect(expected) end

---Asserts that the client is connected and has no unread message after all work in progress has finished.
function client:expect_nothing() end

---Asserts that the node closes the connection, and returns the reason.
---@param code? integer
---@return string?
function client:expect_close(code) end

---Closes the connection and waits until `on_close` has run.
function client:close() end

---A centrifuge-js client. `expect` reads its events, such as `{ event = "publication", channel = …, data = … }`.
---@class lumesh.SseClient: lumesh.TestClient
---@field receive fun(self: lumesh.SseClient): data: string, event: string, id: string?
local sse = {}

---Asserts the data and the name of the next event.
---@param expected string|table
---@param event? string The default is "message".
---@return any
function sse:expect(expected, event) end

---@class lumesh.CentrifugeClient: lumesh.TestClient
---@field client_id string
---@field data any The data of the connect reply.
local centrifuge = {}

---Sends a JSON value to `on_message`.
---@param data any
function centrifuge:send(data) end

---Subscribes to a channel. For a map, `entries` in the result has the value of each key.
---@param channel string
---@param options? { data?: any, token?: string, map?: boolean, join_leave?: boolean }
---@return { data: any, recovered: boolean, offset: integer?, entries: table<string, any>? }? result
---@return string? err
---@return integer? code
function centrifuge:subscribe(channel, options) end

---Ends a subscription.
---@param channel string
function centrifuge:unsubscribe(channel) end

---Publishes a JSON value.
---@param channel string
---@param data any
---@return table? result
---@return string? err
---@return integer? code
function centrifuge:publish(channel, data) end

---Sets a key of a map, or removes it if `data` is nil.
---@param channel string
---@param key string
---@param data any
---@return table? result
---@return string? err
---@return integer? code
function centrifuge:set(channel, key, data) end

---Calls `on_rpc` and returns its reply.
---@param method string
---@param data? any
---@return any result
---@return string? err
---@return integer? code
function centrifuge:rpc(method, data) end

---Declares a test.
---@param name string
---@param options lumesh.TestOptions
---@param body fun(t: lumesh.Test)
---@overload fun(name: string, body: fun(t: lumesh.Test))
local function test(name, options, body) end

return test
