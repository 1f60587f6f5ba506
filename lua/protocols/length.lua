-- Length-prefixed framing. Each packet starts with the size of its payload as a big-endian integer of 2 or 4 bytes.
--
--   local protocol = require("protocols.length").new(4, 1048576)

local length = {}

-- Creates a protocol with a prefix of `width` bytes (2 or 4). A payload of more than `max` bytes closes the connection,
-- as does a packet that exceeds the listener's maxPayloadBytes.
function length.new(width, max)
  assert(width == 2 or width == 4, "width must be 2 or 4")
  local format = width == 2 and ">I2" or ">I4"
  max = max or (1 << 8 * width) - 1
  local protocol = {}

  function protocol.input(buf)
    if buf:length() < width then return 0 end
    local size = string.unpack(format, (buf:read(width)))
    if size > max then return -1 end
    return width + size
  end

  function protocol.decode(packet)
    return packet:sub(width + 1)
  end

  function protocol.encode(str)
    if #str > max then return "" end
    return string.pack(format, #str) .. str
  end

  return protocol
end

return length
