-- An entry script for JSON-RPC 2.0 over TCP, for a listener with `protocol: socket`. Each line is one JSON value. The
-- methods are subscribe, publish, login and ping.
--
--   {"jsonrpc":"2.0","id":1,"method":"subscribe","params":["news"]}     → {"jsonrpc":"2.0","id":1,"result":true}
--   {"jsonrpc":"2.0","id":2,"method":"publish","params":["news","hi"]}  → … "result":{"success":1,"fail":0}
--   {"jsonrpc":"2.0","id":3,"method":"login","params":["TOKEN"]}        → … "result":true
--
-- With the third parameter {"wait":false}, a publish responds with zero counts without waiting for other nodes.
-- Subscribers receive each published message unchanged, as one line. See access.lua for access control.

local access = require "access"
-- The node also checks each call that this script makes for a client.
access.enforce()

local protocol = require "protocols.jsonrpc"

protocol_input = protocol.input
protocol_decode = protocol.decode
protocol_encode = protocol.encode

local methods = {}

function methods.ping()
  return "pong"
end

function methods.login(conn, params)
  local err = access.login(conn, params[1])
  return err == nil, err
end

function methods.subscribe(conn, params)
  local err = access.refusal(conn, "subscribe", params[1]) or conn:subscribe(params[1])
  return err == nil, err
end

function methods.publish(conn, params)
  local options = type(params[3]) == "table" and params[3] or {}
  if options.wait ~= nil and type(options.wait) ~= "boolean" then return nil, "params[2].wait must be a boolean" end
  local refusal = access.refusal(conn, "publish", params[1])
  if refusal then return nil, refusal end
  local success, fail, err = mix.mesh.publish(params[1], params[2], "text", { wait = options.wait, as_client = true })
  return { success = success, fail = fail }, err
end

local INVALID_PARAMS, METHOD_NOT_FOUND = -32602, -32601

local function handle_request(conn, request)
  local method = methods[request.method]
  if not method then return protocol.error(request, METHOD_NOT_FOUND, "unknown method " .. request.method) end
  local params = type(request.params) == "table" and request.params or {}
  if method ~= methods.ping and type(params[1]) ~= "string" then
    return protocol.error(request, INVALID_PARAMS, "params[0] must be a channel name or a token")
  end
  if method == methods.publish and type(params[2]) ~= "string" then
    return protocol.error(request, INVALID_PARAMS, "params[1] must be a string")
  end
  local result, err = method(conn, params)
  if err then return protocol.error(request, INVALID_PARAMS, err) end
  return protocol.result(request, result)
end

function on_message(request)
  local conn = mix.socket.tcp()
  local line = handle_request(conn, request)
  if line then conn:send(line) end
end
