-- Line-based framing. Each packet ends with LF or CRLF, which decode removes.

local text = {}

-- Maximum line length in bytes, including the line ending. A longer line closes the connection. The listener's
-- maxPayloadBytes also applies.
text.max_line = math.huge

-- Returns the length of the first line. Scans in growing chunks, because the buffer may hold thousands of lines.
function text.input(buf)
  local length, scanned, chunk_size = buf:length(), 0, 256
  while scanned < length and scanned <= text.max_line do
    local size = math.min(chunk_size, length - scanned)
    local newline = buf:read(size):find("\n", 1, true)
    if newline then
      scanned = scanned + newline
      return scanned <= text.max_line and scanned or -1
    end
    scanned, chunk_size = scanned + size, chunk_size * 2
  end
  return scanned <= text.max_line and 0 or -1
end

-- Any web page can make a browser send an HTTP request to a local port. Closing the connection at the request line
-- prevents the request body from being run as commands.
local HTTP_REQUEST_LINE = "^%u+ %S+ HTTP/1%.[01]$"

function text.decode(packet)
  local line = packet:gsub("\r?\n$", "")
  if not line:find(HTTP_REQUEST_LINE) then return line end
  mix.socket.tcp():close()
end

-- Frames a message as one line. A message that contains a line break would arrive as two, so it is dropped and counted
-- as a failed delivery.
function text.encode(str)
  if str:find("\n", 1, true) then return "" end
  return str .. "\n"
end

return text
