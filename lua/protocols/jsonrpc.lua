-- JSON-RPC 2.0 over TCP, with one JSON value per line. on_message receives the decoded request, and this module
-- responds to malformed requests itself. Requests may omit "jsonrpc":"2.0", as CONNMIX clients do.

local text = require "protocols.text"

local jsonrpc = { input = text.input, encode = text.encode }

-- Encodes a table as one packet. Returns nil and an error if JSON cannot represent the table.
function jsonrpc.encode_table(value)
  local str, err = mix.json_encode(value)
  if err then return nil, err end
  return str .. "\n"
end

local function send_error(id, code, message)
  local conn = mix.socket.tcp()
  conn:send(mix.json_encode({ jsonrpc = "2.0", id = id, error = { code = code, message = message } }) .. "\n")
end

local function is_valid_id(id)
  return type(id) == "string" or type(id) == "number" or id == nil or id == mix.null
end

-- Returns the request as a table. For an invalid request, sends an error and returns nil (JSON-RPC 2.0, section 5.1).
function jsonrpc.decode(packet)
  local line = text.decode(packet)
  if line == nil or line == "" then return nil end
  local request, err = mix.json_decode(line)
  if err then
    send_error(mix.null, -32700, "Parse error: " .. err)
    return nil
  end
  local has_valid_id = type(request) == "table" and is_valid_id(request.id)
  local version = has_valid_id and request.jsonrpc
  if not has_valid_id or version ~= nil and version ~= "2.0" or type(request.method) ~= "string" then
    local id = has_valid_id and request.id or mix.null
    send_error(id, -32600, 'Invalid Request: expected {"jsonrpc":"2.0","method":"…","id":1}; batches are not supported')
    return nil
  end
  return request
end

-- Returns the response to a request, or nil for a notification, which never gets a response (section 4.1).
function jsonrpc.result(request, value)
  if request.id == nil then return nil end
  return mix.json_encode({ jsonrpc = "2.0", id = request.id, result = value }) .. "\n"
end

function jsonrpc.error(request, code, message)
  if request.id == nil then return nil end
  return mix.json_encode({ jsonrpc = "2.0", id = request.id, error = { code = code, message = message } }) .. "\n"
end

return jsonrpc
