-- A chat in the style of CONNMIX before 1.0.3: callbacks receive their connection, the WebSocket protocol runs in Lua,
-- and the backend consumes the queue.
require("prettyprint")
local protocol = require("protocols/websocket")
local push = mix.queue.push

function on_connect(conn)
    conn:set_context_value("since", conn:remote_addr())
end

function on_handshake(headers, conn)
    push("events", { kind = "handshake", agent = headers["User-Agent"], kept = conn:context()["headers"]["Host"] ~= nil })
end

function protocol_input(buf, conn)
    return protocol.input(buf, conn, "/old", on_handshake)
end

function protocol_decode(str, conn)
    return protocol.decode(conn)
end

function protocol_encode(str, conn)
    return protocol.encode(str)
end

function on_message(data, conn)
    local request, err = mix.json_decode(data["data"])
    if err then
        mix.log(mix.ERROR, "json_decode: " .. err)
        return
    end
    push("events", { kind = "message", uid = conn:context_value("uid"), frame = data, since = conn:context_value("since") })
    if request["op"] == "login" then
        conn:wait_context_value("uid")
        protocol.send_text(conn, '{"op":"login","uid":' .. conn:context_value("uid") .. "}")
    end
end

function on_close(err, conn)
    push("events", { kind = "close", uid = conn:context()["uid"], err = err })
end
