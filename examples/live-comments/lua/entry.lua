-- Live comments on a video. A viewer connects with ?token=…
--   {"op":"join","video":42}               →  {"op":"join","success":true,"comments":[the latest comments]}
--   {"op":"comment","text":"…"}            →  {"op":"comment","success":true}, and every viewer receives
--                                             {"op":"new","name":"Ann","text":"…","id":1}
--   {"op":"leave"}                         →  {"op":"leave","success":true}
-- poll.lua adds the operations watch, start and vote.

local access = require("access").enforce()
local poll = require "poll"
local BACKEND = mix.server.option("backend")
-- Rate limit: each viewer can post BURST comments in SECONDS seconds.
local BURST, SECONDS = 5, 10

local function channel_of(video)
  return "video:" .. video
end

local function call(method, path, body)
  local response, err = mix.http.request(method, BACKEND .. path, {
    headers = { ["Content-Type"] = "application/json" },
    body = body and mix.json_encode(body),
    timeout = "3s",
  })
  if err then
    mix.log(mix.ERROR, path .. ": " .. err)
    return nil, "try again later"
  end
  local reply = mix.json_decode(response.body)
  if response.status_code ~= 200 then return nil, reply and reply.error or "refused" end
  return reply
end

-- The timestamps are stored in the connection context, so the rate limit survives a script reload.
local function is_rate_limited(conn)
  local now, recent = mix.now_ms(), {}
  for _, at in ipairs(conn:context_value("commented") or {}) do
    if now - at < SECONDS * 1000 then recent[#recent + 1] = at end
  end
  if #recent >= BURST then return true end
  recent[#recent + 1] = now
  conn:set_context_value("commented", recent)
  return false
end

local operations = { watch = poll.watch, start = poll.start, vote = poll.vote }

function operations.join(conn, message)
  local video = math.tointeger(message.video)
  if not video then return { error = "video must be a number" } end
  operations.leave(conn)
  -- Subscribe before fetching earlier comments, so that no comment is missed in between.
  local err = conn:subscribe(channel_of(video))
  if err then return { error = err } end
  conn:set_context_value("video", video)
  local comments, problem = call("GET", "/comments?video=" .. video)
  if not comments then return { error = problem } end
  return { success = true, comments = comments }
end

function operations.comment(conn, message)
  local video = conn:context_value("video")
  if not video then return { error = "join first" } end
  if type(message.text) ~= "string" or message.text == "" then return { error = "text is missing" } end
  if is_rate_limited(conn) then return { error = "slow down" } end
  -- The name comes from the token, so a viewer cannot comment as someone else.
  local name = conn:user()
  local stored, problem = call("POST", "/comments", { video = video, name = name, text = message.text })
  if not stored then return { error = problem } end
  stored.op = "new"
  -- Viewers cannot publish, so the server sends the approved comment. It does not wait for the delivery counts.
  local err = access.as_server(mix.mesh.publish_nowait, channel_of(video), mix.json_encode(stored))
  return { success = err == nil, error = err }
end

function operations.leave(conn)
  local video = conn:context_value("video")
  if video then conn:unsubscribe(channel_of(video), "poll:" .. video) end
  conn:set_context_value("video", nil)
  return { success = true }
end

function on_message(msg)
  local conn = mix.websocket()
  local message = mix.json_decode(msg.data)
  local operation = type(message) == "table" and operations[message.op]
  if not operation then return conn:send('{"error":"op must be join, comment, leave, watch, start or vote"}') end
  local reply = operation(conn, message)
  reply.op = message.op
  conn:send(mix.json_encode(reply))
end
