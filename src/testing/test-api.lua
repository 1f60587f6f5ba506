-- The module "lumesh.test": test declarations, clients and assertions (docs/testing-scripts.md). This file receives its host
-- functions from test-file.ts.
local host = ...
local encode, decode = mix.json_encode, mix.json_decode
local MAX_SHOWN_BYTES = 2000
local MAX_SECONDS = 1000000000
-- The value of a JSON null in the application's dialect.
local NULL = decode("[null]")[1]
-- The context of the running test.
local current

local function fail(message, ...)
  error(message:format(...), 0)
end

local function to_json(value)
  local json, err = encode(value)
  if not json then fail("cannot encode the value as JSON: %s", err) end
  return json
end

local function call(operation, arguments, data)
  local result, err = host.perform(operation, to_json(arguments), data or "")
  if result == nil then fail("%s", err) end
  return result
end

local function payload(data)
  if type(data) == "table" then return to_json(data) end
  if type(data) ~= "string" then fail("expected a string or a table as the message, got %s", type(data)) end
  return data
end

local function sorted_keys(t)
  local keys = {}
  for key in pairs(t) do keys[#keys + 1] = key end
  table.sort(keys, function(a, b) return tostring(a) < tostring(b) end)
  return keys
end

-- Formats a value as Lua source.
local function show(value, depth)
  if type(value) == "string" then
    local text = value:sub(1, MAX_SHOWN_BYTES):gsub(utf8.len(value) and "[%c\\]" or "[%c\\\128-\255]", function(byte)
      return byte == "\n" and "\\n" or byte == "\\" and "\\\\" or ("\\x%02x"):format(byte:byte())
    end)
    local quote = text:find('"', 1, true) and "'" or '"'
    return quote .. text .. quote .. (#value > MAX_SHOWN_BYTES and "…" or "")
  end
  if type(value) ~= "table" then return tostring(value) end
  if depth == 6 then return "{…}" end
  local items = {}
  for i, item in ipairs(value) do items[i] = show(item, (depth or 0) + 1) end
  local length = #items
  for _, key in ipairs(sorted_keys(value)) do
    if math.type(key) ~= "integer" or key < 1 or key > length then
      items[#items + 1] = tostring(key) .. " = " .. show(value[key], (depth or 0) + 1)
    end
  end
  return #items == 0 and "{}" or "{ " .. table.concat(items, ", ") .. " }"
end

-- Describes the first difference, or returns nil. With `partial`, objects may have more fields, but lists must be complete.
local function difference(actual, expected, partial, path)
  if expected == mix.empty_array then expected = {} end
  if actual == mix.empty_array then actual = {} end
  if actual == expected or (expected == mix.null and actual == NULL) then return nil end
  local place = path == "" and "" or path:gsub("^%.", "") .. ": "
  if type(actual) ~= "table" or type(expected) ~= "table" then
    return ("%sexpected %s, got %s"):format(place, show(expected), show(actual))
  end
  if #actual ~= #expected then return ("%sexpected a list of length %d, got %s"):format(place, #expected, show(actual)) end
  for _, source in ipairs { expected, not partial and actual or nil } do
    for _, key in ipairs(sorted_keys(source)) do
      local step = type(key) == "string" and "." .. key or "[" .. tostring(key) .. "]"
      local found = difference(actual[key], expected[key], partial, path .. step)
      if found then return found end
    end
  end
end

local function describe_close(closed)
  local code = closed.status and "HTTP " .. closed.status or closed.code and "code " .. closed.code
  local reason = closed.reason ~= "" and closed.reason or nil
  return code and reason and code .. ", " .. reason or code or reason or "end of stream"
end

-- Returns a metatable whose methods check that they were called with a colon, and during their own test.
local function class(name, methods)
  local metatable = { __index = {} }
  for key, method in pairs(methods) do
    metatable.__index[key] = function(self, ...)
      if getmetatable(self) ~= metatable then fail("use a colon to call a method: %s:%s(…)", name, key) end
      if (self.context or self) ~= current then fail("this %s belongs to a test that has ended", name) end
      return method(self, ...)
    end
  end
  return metatable
end

local client = {}

function client:send(data, message_type)
  if message_type ~= nil and message_type ~= "text" and message_type ~= "binary" then
    fail('expected "text" or "binary" as the message type, got %s', show(message_type))
  end
  local result = call("send", { id = self.id, binary = message_type == "binary" }, payload(data))
  if result.closed then fail("cannot send: the connection is closed (%s)", describe_close(result.closed)) end
end

local function receive(self, length, wanted)
  local result = call("receive", { id = self.id, length = length })
  if result.id then return result.data, result.type, result.id end
  if result.data then return result.data, result.type end
  local unread = result.unread and "; the unread bytes start with " .. show(result.unread) or ""
  if result.closed then fail("expected %s, but the connection was closed (%s)%s", wanted, describe_close(result.closed), unread) end
  fail("expected %s, but it did not arrive within %s s%s", wanted, result.timeout, unread)
end

function client:receive(length)
  if length ~= nil and (math.type(length) ~= "integer" or length < 1) then fail("expected a number of bytes, got %s", show(length)) end
  if length ~= nil and not self.is_tcp then fail("only a TCP client can receive a number of bytes") end
  return receive(self, length, "a message")
end

-- Checks the next message. `event` is the required name of a server-sent event.
local function expect(self, expected, event)
  local function next_data(length)
    local data, name = receive(self, length, show(expected))
    if event and name ~= event then fail("expected the event %s, got the event %s with %s", show(event), show(name), show(data)) end
    return data
  end
  if type(expected) == "string" then
    local data = next_data(#expected)
    if data ~= expected then fail("expected %s, got %s", show(expected), show(data)) end
    return data
  end
  if type(expected) ~= "table" then fail("expected a string or a table to compare with, got %s", type(expected)) end
  local data = next_data()
  local message, err = decode(data)
  if err then fail("expected %s, got a message that is not JSON: %s", show(expected), show(data)) end
  local found = difference(message, expected, true, "")
  if found then fail("%s in the message %s", found, show(data)) end
  return message
end

function client:expect(expected)
  return expect(self, expected)
end

function client:expect_nothing()
  local result = call("unread", { id = self.id })
  if result.unread then fail("expected nothing, got %s", show(result.unread)) end
  if result.closed then fail("expected nothing, but the connection was closed (%s)", describe_close(result.closed)) end
end

function client:expect_close(code)
  local result = call("await_close", { id = self.id })
  if not result.closed then fail("expected the connection to close, but it is still open after %s s", result.timeout) end
  if code ~= nil and result.closed.code ~= code then fail("expected close code %s, got %s", show(code), describe_close(result.closed)) end
  return result.closed.reason
end

function client:close()
  local result = call("close", { id = self.id })
  if not result.closed then fail("the node did not close the connection within %s s", result.timeout) end
end

local Client = class("client", client)

-- Returns the decoded result of a request, or nil, a message and a code if the node refused it.
local function request(operation, arguments, data)
  local outcome = call(operation, arguments, data)
  if not outcome.json then return nil, outcome.message, outcome.code end
  local result, err = decode(outcome.json)
  if err then fail("cannot decode the result: %s", err) end
  return result
end

local function checked(value, name)
  if type(value) ~= "string" then fail("expected a string as the %s, got %s", name, type(value)) end
  return value
end

local centrifuge = {}
for name, method in pairs(client) do centrifuge[name] = method end

function centrifuge:send(data)
  client.send(self, to_json(data))
end

function centrifuge:subscribe(channel, options)
  return request("subscribe", { id = self.id, channel = checked(channel, "channel"), options = options })
end

function centrifuge:unsubscribe(channel)
  return request("unsubscribe", { id = self.id, channel = checked(channel, "channel") })
end

function centrifuge:publish(channel, data)
  return request("client_publish", { id = self.id, channel = checked(channel, "channel"), value = data })
end

function centrifuge:set(channel, key, data)
  return request("write", { id = self.id, channel = checked(channel, "channel"), key = checked(key, "key"), value = data })
end

function centrifuge:rpc(method, data)
  return request("rpc", { id = self.id, method = checked(method, "method"), value = data })
end

local Centrifuge = class("client", centrifuge)

local sse = {}
for name, method in pairs(client) do sse[name] = method end

function sse:expect(expected, event)
  return expect(self, expected, checked(event or "message", "event"))
end

local Sse = class("client", sse)
local context = {}

function context:sse(options)
  local connected, err, status = request("sse", { options = options })
  if not connected then return nil, err, status end
  connected.context = self
  return setmetatable(connected, Sse)
end

function context:centrifuge(options)
  local connected, err, code = request("centrifuge", { options = options })
  if not connected then return nil, err, code end
  connected.context = self
  return setmetatable(connected, Centrifuge)
end

function context:call(method, params, options)
  local result, err, code = request("call", { method = checked(method, "method"), options = options }, to_json(params or {}))
  if not result then return nil, err, code end
  for name, value in pairs(result) do
    if value == mix.null then result[name] = nil end
  end
  return result
end

function context:call_script(method, data, options)
  local result, err, code = request("call_script", { options = options }, to_json { method = checked(method, "method"), data = data })
  if not result then return nil, err, code end
  if result.data == mix.null then return nil end
  return result.data
end

function context:fake_http(handler)
  if type(handler) ~= "function" then fail("expected a function that returns the response, got %s", type(handler)) end
  self.http_handler = handler
  host.fake_http()
end

function context:connect(options)
  local result = call("connect", { options = options })
  if not result.id then fail("cannot connect: %s", describe_close(result)) end
  return setmetatable({ id = result.id, is_tcp = result.isTcp, context = self }, Client)
end

function context:expect_rejected(options, status)
  local result = call("connect", { options = options })
  if result.id then fail("expected the connection to be rejected, but it was accepted") end
  if not result.status or (status ~= nil and result.status ~= status) then
    fail("expected HTTP %s, got %s", status and show(status) or "rejection", describe_close(result))
  end
  return result.reason
end

function context:token(options)
  return call("token", { options = options })
end

function context:publish(channel, data, options)
  return call("publish", { channel = checked(channel, "channel"), options = options }, payload(data))
end

local function checked_seconds(seconds)
  if type(seconds) == "number" and seconds >= 0 and seconds <= MAX_SECONDS then return seconds end
  fail("expected a number of seconds from 0 to %d, got %s", MAX_SECONDS, show(seconds))
end

local function checked_node(node)
  if math.type(node) ~= "integer" or node < 1 then fail("expected the number of a node, counting from 1, got %s", show(node)) end
  return node
end

function context:wait(seconds)
  call("wait", { seconds = checked_seconds(seconds) })
end

function context:advance(seconds)
  call("advance", { seconds = checked_seconds(seconds) })
end

function context:reload(node)
  call("reload", { node = node ~= nil and checked_node(node) or nil })
end

function context:stop(node)
  call("stop", { node = checked_node(node) })
end

function context:kill(node)
  call("kill", { node = checked_node(node) })
end

function context:equal(actual, expected)
  local found = difference(actual, expected, false, "")
  if found then fail("%s", found) end
end

local Context = class("t", context)

package.loaded["lumesh.test"] = function(name, options, body)
  if body == nil then options, body = {}, options end
  if type(name) ~= "string" or type(body) ~= "function" then fail("expected test(name, [options,] function(t) … end)") end
  host.declare(name, to_json(options), function()
    current = setmetatable({}, Context)
    body(current)
  end)
end

local case_insensitive = { __index = function(headers, name) return rawget(headers, tostring(name):lower()) end }

-- Returns the response's fields as JSON and its body, or only the error of a failed connection.
local function handle_http(http_request)
  setmetatable(http_request.headers, case_insensitive)
  local response, err = current.http_handler(http_request)
  if response == nil and type(err) == "string" then return err end
  if type(response) ~= "table" then
    fail("expected a response table or nil, err for %s %s, got %s", http_request.method, http_request.url, show(response))
  end
  local fields = {}
  for name, value in pairs(response) do
    if name ~= "body" then fields[name] = value end
  end
  return to_json(fields), payload(response.body or "")
end

return handle_http
