-- A small binary protocol over raw TCP for meters and sensors. Frames are big-endian:
--
--   0xA5 | type (1 byte) | body length (2 bytes) | body | checksum (1 byte, the XOR of all preceding bytes)
--
-- From the device:
--   1    hello: key (64 hex digits), then the device name
--   2    reading: sequence (4 bytes), sensor (2 bytes), value (4-byte float)
--   3    ping
-- To the device:
--   129  welcome
--   130  reading stored: sequence (4 bytes)
--   131  pong
--   132  command: text
--   255  error: text

local SECRET = mix.server.option("device_secret")
local HEAD, MAX_BODY = 4, 1024

local function frame(kind, body)
  local bytes = mix.php_pack("CCna*", 0xA5, kind, #body, body)
  local sum = 0
  for i = 1, #bytes do sum = bit.bxor(sum, bytes:byte(i)) end
  return bytes .. string.char(sum)
end

-- Returns the length of the first packet, 0 to wait for more data, or -1 to close the connection.
function protocol_input(buf)
  if buf:length() < HEAD then return 0 end
  local head = mix.php_unpack("Cmagic/Ctype/nlength", buf:read(HEAD))
  if head.magic ~= 0xA5 or head.length > MAX_BODY then return -1 end
  local size = HEAD + head.length + 1
  return buf:length() >= size and size or 0
end

-- Decodes a packet into the value that on_message receives. A packet with a bad checksum is skipped.
function protocol_decode(bytes)
  local sum = 0
  for i = 1, #bytes do sum = bit.bxor(sum, bytes:byte(i)) end
  if sum ~= 0 then
    mix.log(mix.WARN, "skipped a frame with a bad checksum")
    return nil
  end
  return { kind = bytes:byte(2), body = bytes:sub(HEAD + 1, -2) }
end

-- Encodes a message published to device:<name> as a command frame.
function protocol_encode(text)
  return frame(132, text)
end

local handlers = {}

-- Handles hello. The key is an HMAC of the device name.
handlers[1] = function(conn, body)
  local key, name = body:sub(1, 64), body:sub(65)
  if not name:match("^[%w-]+$") or mix.hmac_sha256(SECRET, name) ~= key then
    conn:send(frame(255, "invalid key"))
    return conn:close()
  end
  conn:set_context_value("name", name)
  local err = conn:subscribe("device:" .. name)
  conn:send(err and frame(255, err) or frame(129, ""))
end

-- Handles a reading: queues it for the backend, then acknowledges it.
handlers[2] = function(conn, body)
  local name = conn:context_value("name")
  local reading = #body == 10 and mix.php_unpack("Nsequence/nsensor/Gvalue", body)
  if not name then return conn:send(frame(255, "send hello first")) end
  -- A failed sensor reports NaN, which JSON cannot represent. Reject it, or the device would retry forever.
  if not reading or reading.value ~= reading.value or math.abs(reading.value) == math.huge then
    return conn:send(frame(255, "invalid reading"))
  end
  reading.device = name
  local _, err = mix.queue.push("readings", reading)
  -- Without an acknowledgment, the device keeps the reading and retries later.
  if err then return mix.log(mix.WARN, "reading not stored: " .. err) end
  conn:send(frame(130, mix.php_pack("N", reading.sequence)))
end

handlers[3] = function(conn)
  conn:send(frame(131, ""))
end

function on_message(packet)
  local conn = mix.socket.tcp()
  local handler = handlers[packet.kind]
  if not handler then return conn:send(frame(255, "unknown type " .. packet.kind)) end
  handler(conn, packet.body)
end
