-- A chat room and a message center with HTTP logins, modeled on the CONNMIX tutorials.
require("utils.prettyprint")
local mix_log = mix.log
local mix_DEBUG = mix.DEBUG
local login_url = mix.server.option("login_url")
local operations = {}

function operations.join(conn, tb)
    local room = tb["room_id"]
    if room == nil then
        return '{"error":"which room?"}'
    end
    local before = conn:context_value("room")
    if before ~= nil then
        conn:unsubscribe("room:" .. before)
    end
    conn:subscribe("room:" .. room)
    conn:set_context_value("room", room)
    return '{"status":"success"}'
end

function operations.send(conn, tb)
    local room = conn:context_value("room")
    conn:send('{"status":"success"}')
    mix.mesh.publish("room:" .. room, '{"client_id":"' .. conn:client_id() .. '","msg":"' .. tb["msg"] .. '"}')
end

function operations.quit(conn)
    conn:unsubscribe("room:" .. conn:context_value("room"))
    return '{"status":"success"}'
end

function operations.auth(conn, tb)
    local token = tb["token"]
    if token == nil then
        token = ""
    end
    local resp, err = mix.http.request("POST", login_url, {
        body = '{"token":"' .. token .. '"}',
        auth = { user = "gate", pass = "way" },
        headers = { ["User-Agent"] = "rooms" },
        timeout = "5s",
    })
    if err then
        mix_log(mix_DEBUG, "login: " .. err)
        conn:close()
        return
    end
    if resp.status_code ~= 200 then
        return '{"code":1,"msg":"' .. resp["status_code"] .. '"}'
    end
    local body, err = mix.json_decode(resp["body"])
    if err or body["uid"] == nil then
        return '{"code":1,"msg":"no user"}'
    end
    conn:set_context_value("uid", body["uid"])
    return '{"result":true}'
end

-- "@user" is the user's private channel, and "BTC@depth" is a public channel.
function operations.subscribe(conn, tb)
    local uid = conn:context_value("uid")
    local raw = tb["channel"]
    if raw == nil then
        raw = ""
    end
    local parts = mix.str_split(raw, "@")
    if table.getn(parts) ~= 2 then
        return '{"code":1,"msg":"' .. raw .. '?"}'
    end
    if parts[1] == "" and uid == nil then
        return '{"code":1,"msg":"Not Auth"}'
    end
    local channel = parts[1] == "" and string.format("%d@%s", uid, parts[2]) or raw
    local err = conn:subscribe("ex:" .. channel)
    if err then
        return mix.json_encode({ code = 1, msg = err })
    end
    return '{"result":true}'
end

function on_handshake(client_id, headers, server)
    local query = mix.parse_url(server["RequestUri"])["query"]
    local conn = mix.websocket()
    if query["token"] == "nobody" then
        conn:close(4401, "who?")
        return
    end
    if query["uid"] then
        conn:subscribe("user:" .. query["uid"])
        mix.mesh.send(client_id, "welcome")
    end
end

function on_message(msg)
    local conn = mix.websocket()
    if msg["type"] ~= "text" then
        conn:close()
        return
    end
    local tb, err = mix.json_decode(msg["data"])
    if err then
        mix_log(mix_DEBUG, "json_decode error: " .. err)
        conn:close()
        return
    end
    local operation = operations[tb["op"]]
    if operation == nil then
        return
    end
    local answer = operation(conn, tb)
    if answer ~= nil then
        conn:send(answer)
    end
end

function on_close(client_id, err)
end
