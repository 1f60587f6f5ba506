-- A custom protocol in the style of CONNMIX 1.0.3: the bundled Lua WebSocket protocol with an on_handshake callback.
require("utils.prettyprint")
local websocket = require("protocols.websocket")

function on_connect(client_id)
    mix.socket.tcp():set_context_value("id", client_id)
end

function on_handshake(client_id, headers, server)
    local url = mix.url_parse(server["RequestUri"])
    if url["query"]["token"] == "wrong" then
        return false, 401, "who are you?"
    end
    if url["query"]["token"] == "malformed" then
        return false, "too low"
    end
    if url["query"]["token"] == "failed" then
        return mix.json_decode("{")
    end
    mix.socket.tcp():set_context_value("hello", server["Method"] .. " " .. url["path"] .. " " .. headers["upgrade"] .. " " .. tostring(client_id == mix.socket.tcp():client_id()))
end

function on_close(client_id, err)
end

function protocol_input(buf)
    return websocket.input(buf, on_handshake)
end

function protocol_decode(str)
    return websocket.decode(str)
end

function protocol_encode(str)
    return websocket.encode(str)
end

function on_message(msg)
    local conn = mix.socket.tcp()
    if msg["type"] == "binary" then
        print(websocket.send_binary(msg["data"]))
        return
    end
    websocket.send_text(conn:context_value("hello"))
end
