-- The server side of WebSocket (RFC 6455) in Lua, for a listener with `protocol: socket`. It handles the handshake,
-- masking, fragmentation, ping, pong and close. on_message receives { type = "text"|"binary", data = "…" }, as on a
-- `websocket` listener.
--
-- Connection state is stored in the context under "ws" and "ws.*", so it survives a script reload. Store your own
-- values with conn:set_context_value, because conn:set_context would erase that state.

local websocket = {}

-- Maximum message size in bytes, across all fragments. A larger message closes the connection with code 1009. A frame
-- and its header (up to 14 bytes) must also fit within the listener's maxPayloadBytes.
websocket.max_message = 65536 - 14
-- Maximum number of fragments in one message.
websocket.max_fragments = 4096
-- Maximum size of the upgrade request in bytes.
websocket.max_request = 16384

local GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11" -- RFC 6455, section 1.3
local CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0x0, 0x1, 0x2, 0x8, 0x9, 0xA
-- Arguments of the latest websocket.input call: the handshake callback, the required path prefix (nil allows any path),
-- and whether the callback has the signature (headers, conn) from before CONNMIX 1.0.3.
local on_upgrade, path_prefix, is_legacy
-- The packet that websocket.input found, for legacy scripts that pass only the connection to websocket.decode.
local legacy_packet

-- After the upgrade, the context value "ws" is either this constant or the opcode of an incomplete fragmented message.
local BETWEEN_MESSAGES = 0

-- Frames (section 5.2).

local function build_frame(opcode, payload)
  local first = string.char(0x80 | opcode)
  local size = #payload
  if size < 126 then return first .. string.char(size) .. payload end
  if size < 65536 then return first .. string.char(126) .. string.pack(">I2", size) .. payload end
  return first .. string.char(127) .. string.pack(">I8", size) .. payload
end

local MAX_HEADER_BYTES = 10

-- Returns the header size (without the mask) and the payload size, or nil if the header is incomplete.
local function parse_header(bytes)
  if #bytes < 2 then return nil end
  local size = bytes:byte(2) & 0x7F
  if size < 126 then return 2, size end
  if size == 126 then
    if #bytes < 4 then return nil end
    return 4, (string.unpack(">I2", bytes, 3))
  end
  if #bytes < 10 then return nil end
  return 10, (string.unpack(">I8", bytes, 3))
end

-- XORs the payload with the mask, four bytes at a time.
local function unmask(payload, mask)
  local key = string.unpack("<I4", mask)
  local word_count = #payload // 4
  local parts = {}
  for i = 0, word_count - 1 do
    parts[i + 1] = string.pack("<I4", string.unpack("<I4", payload, i * 4 + 1) ~ key)
  end
  for i = word_count * 4 + 1, #payload do
    parts[#parts + 1] = string.char(payload:byte(i) ~ mask:byte((i - 1) % 4 + 1))
  end
  return table.concat(parts)
end

local function close_with_error(conn, code, reason)
  conn:send(build_frame(CLOSE, string.pack(">I2", code) .. reason))
  conn:close()
  return nil
end

-- The opening handshake (section 4.2).

local function header_value(request, name)
  local pattern = "\r\n" .. name:gsub("%a", function(c) return "[" .. c:upper() .. c:lower() .. "]" end):gsub("%-", "%%-")
  return request:match(pattern .. ":[ \t]*([^\r\n]*)")
end

local case_insensitive = { __index = function(headers, name)
  if type(name) ~= "string" then return nil end
  name = name:lower()
  for key, value in next, headers do
    if key:lower() == name then return value end
  end
end }

local function parse_headers(request)
  local headers = setmetatable({}, case_insensitive)
  for name, value in request:gmatch("\r\n([^:\r\n]+):[ \t]*([^\r\n]*)") do
    headers[name] = headers[name] and headers[name] .. ", " .. value or value
  end
  return headers
end

local function reject_upgrade(conn, status, body)
  conn:send("HTTP/1.1 " .. status .. "\r\nConnection: close\r\nContent-Length: " .. #body .. "\r\n\r\n" .. body)
  conn:close()
end

-- Calls the handshake callback. If it rejects the client, sends the HTTP error response and returns false.
local function run_handshake_callback(conn, request)
  if not on_upgrade then return true end
  local headers = parse_headers(request)
  local ok, result, status, body
  if is_legacy then
    conn:set_context_value("headers", headers)
    ok, result, status, body = pcall(on_upgrade, headers, conn)
  else
    local method, uri, version = request:match("^(%S+) (%S+) (%S+)\r\n")
    ok, result, status, body = pcall(on_upgrade, conn:client_id(), headers, {
      Method = method, RequestUri = uri, ServerProtocol = version, Host = headers["Host"] or "", RemoteAddr = conn:remote_addr(),
    })
  end
  -- By Lua convention, `nil, err` means that a call failed. A failed check must not accept the client.
  if ok and result == nil and status ~= nil then
    ok, result = false, "on_handshake returned nil and " .. tostring(status)
      .. "; return false to reject the client, or nothing to accept it"
  end
  if not ok then
    reject_upgrade(conn, "500 Internal Server Error", "")
    error(result, 0)
  end
  if result ~= false then return true end
  if status ~= nil and not tostring(status):match("^%d%d%d") then
    mix.log(mix.WARN, "on_handshake returned false, " .. tostring(status) .. "; to reject a client, return false, status, body")
    status = nil
  end
  reject_upgrade(conn, (status or 403) .. " Refused", tostring(body or ""))
  return false
end

local function upgrade(conn, request)
  if path_prefix and (request:match("^%S+ (%S*)") or ""):sub(1, #path_prefix) ~= path_prefix then
    return reject_upgrade(conn, "404 Not Found", "")
  end
  local key = header_value(request, "sec-websocket-key") or ""
  local wants_upgrade = (header_value(request, "upgrade") or ""):lower() == "websocket"
    and (header_value(request, "connection") or ""):lower():find("upgrade", 1, true)
  if not request:match("^GET %S+ HTTP/1%.1\r\n") or not wants_upgrade or #(mix.base64_decode(key) or "") ~= 16 then
    return reject_upgrade(conn, "400 Bad Request", "")
  end
  if header_value(request, "sec-websocket-version") ~= "13" then
    return reject_upgrade(conn, "426 Upgrade Required\r\nSec-WebSocket-Version: 13", "")
  end
  if not run_handshake_callback(conn, request) then return end
  conn:set_context_value("ws", BETWEEN_MESSAGES)
  conn:send(
    "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" ..
    "Sec-WebSocket-Accept: " .. mix.base64_encode(mix.sha1_bin(key .. GUID)) .. "\r\n\r\n")
end

-- The protocol functions: input, decode and encode.

local function packet_length(buf, conn)
  if not conn:context_value("ws") then
    local _, last = buf:tostring():find("\r\n\r\n", 1, true)
    if (last or buf:length()) > websocket.max_request then return -1 end
    return last or 0
  end
  -- Read only the header, because the buffer may hold thousands of frames.
  local bytes = buf:read(math.min(MAX_HEADER_BYTES, buf:length()))
  local header_size, size = parse_header(bytes)
  if not header_size then return 0 end
  if size < 0 or size > websocket.max_message then
    close_with_error(conn, 1009, "message too big")
    return -1
  end
  local mask = bytes:byte(2) & 0x80 ~= 0 and 4 or 0
  return header_size + mask + size
end

-- Implements protocol_input: websocket.input(buf [, on_handshake]). The form from before CONNMIX 1.0.3,
-- websocket.input(buf, conn, path, on_handshake), also works.
function websocket.input(buf, ...)
  local conn = mix.socket.tcp()
  on_upgrade, path_prefix, legacy_packet = nil, nil, nil
  for i = 1, select("#", ...) do
    local value = select(i, ...)
    if type(value) == "function" then on_upgrade = value elseif type(value) == "string" then path_prefix = value end
  end
  is_legacy = path_prefix ~= nil
  local size = packet_length(buf, conn)
  if is_legacy and size > 0 and size <= buf:length() then legacy_packet = buf:tostring():sub(1, size) end
  return size
end

-- Returns true if a close frame may carry this code (section 7.4 and the IANA registry).
local function is_valid_close_code(code)
  return code >= 1000 and code <= 1014 and not (code >= 1004 and code <= 1006) or code >= 3000 and code <= 4999
end

local function handle_close(conn, payload)
  if #payload > 0 then
    if #payload == 1 or not is_valid_close_code((string.unpack(">I2", payload))) then
      return close_with_error(conn, 1002, "protocol error")
    end
    if not utf8.len(payload, 3) then return close_with_error(conn, 1007, "the reason is not UTF-8") end
  end
  conn:send(build_frame(CLOSE, payload:sub(1, 2)))
  conn:close()
end

local function build_message(conn, opcode, payload)
  if opcode == TEXT and not utf8.len(payload) then return close_with_error(conn, 1007, "text is not UTF-8") end
  return { type = opcode == TEXT and "text" or "binary", data = payload, finish = true }
end

local function store_fragment(conn, opcode, count, size, payload)
  conn:set_context_value("ws", opcode)
  conn:set_context_value("ws.count", count)
  conn:set_context_value("ws.size", size)
  conn:set_context_value("ws." .. count, payload)
end

-- Buffers a fragment under its own context key, and returns the message after the final fragment. The first fragment
-- determines the message type (section 5.4).
local function handle_fragment(conn, opcode, payload, final)
  local count = (conn:context_value("ws.count") or 0) + 1
  local size = (conn:context_value("ws.size") or 0) + #payload
  if size > websocket.max_message or count > websocket.max_fragments then
    return close_with_error(conn, 1009, "message too big")
  end
  if not final then
    -- Storing fails if the fragments exceed lua.contextBytes, which can be lower than max_message.
    if not pcall(store_fragment, conn, opcode, count, size, payload) then
      return close_with_error(conn, 1009, "message too big")
    end
    return nil
  end
  local parts = {}
  for i = 1, count - 1 do
    parts[i] = conn:context_value("ws." .. i)
    conn:set_context_value("ws." .. i, nil)
  end
  parts[count] = payload
  conn:set_context_value("ws.count", nil)
  conn:set_context_value("ws.size", nil)
  conn:set_context_value("ws", BETWEEN_MESSAGES)
  return build_message(conn, opcode, table.concat(parts))
end

-- Implements protocol_decode. Scripts from before CONNMIX 1.0.3 pass the connection instead of the packet.
function websocket.decode(packet)
  local conn = mix.socket.tcp()
  if type(packet) ~= "string" then packet = legacy_packet end
  local state = conn:context_value("ws")
  if not state then return upgrade(conn, packet) end

  local first, second = packet:byte(1, 2)
  local opcode, final = first & 0x0F, first & 0x80 ~= 0
  if second & 0x80 == 0 or first & 0x70 ~= 0 then return close_with_error(conn, 1002, "protocol error") end
  local header_size, size = parse_header(packet)
  local payload = unmask(packet:sub(header_size + 5), packet:sub(header_size + 1, header_size + 4))

  if opcode >= CLOSE then
    if not final or size > 125 or opcode > PONG then return close_with_error(conn, 1002, "protocol error") end
    if opcode == CLOSE then return handle_close(conn, payload) end
    if opcode == PING then conn:send(build_frame(PONG, payload)) end
    return nil
  end
  local first_of_message = state == BETWEEN_MESSAGES
  if (opcode == CONTINUATION) == first_of_message or opcode > BINARY then
    return close_with_error(conn, 1002, "protocol error")
  end
  if final and first_of_message then return build_message(conn, opcode, payload) end
  return handle_fragment(conn, first_of_message and opcode or state, payload, final)
end

-- Implements protocol_encode. Valid UTF-8 is sent as a text message, and anything else as a binary message.
function websocket.encode(str)
  return build_frame(utf8.len(str) and TEXT or BINARY, str)
end

-- Sends one message to the connection: websocket.send(conn, data [, "text"|"binary"]).
function websocket.send(conn, payload, message_type)
  return conn:send(build_frame(message_type == "binary" and BINARY or TEXT, payload))
end

-- Creates a CONNMIX-style send function, which returns true, or nil and an error. The data is the last argument,
-- because scripts from before CONNMIX 1.0.3 pass the connection first.
local function make_sender(message_type)
  return function(...)
    local err = websocket.send(mix.socket.tcp(), (select(select("#", ...), ...)), message_type)
    if err then return nil, err end
    return true
  end
end
websocket.send_text, websocket.send_binary = make_sender("text"), make_sender("binary")

return websocket
