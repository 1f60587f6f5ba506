-- A live room. Each operation takes a connection and a request that names a video, and returns the response.
local access = require "access"
local is_over_limit = require("rate")(10)
local OK, RETRY, BANNED = { success = true }, { error = "try again" }, { error = "you are banned" }

-- Returns the value of a key, "" if the key is missing, or nil if the map is unavailable.
local function read(channel, key)
  local map = access.as_server(mix.map.get, channel, { key = key })
  return map and (map.entries[1] and map.entries[1].data or "")
end

local function publish_stats(video, added)
  local channel, likes, viewers = "stats:" .. video, 0, 0
  local updated = mix.map.update("likes:" .. video, "total", function(total)
    likes = math.tointeger(tonumber(total or "0")) + added
    if added > 0 then return tostring(likes) end
  end)
  local info = mix.api.call("channels.get", { channel = channel })
  if not updated or not info then return end
  for _, count in pairs(info.subscribers) do viewers = viewers + (tonumber(count) or 0) end
  return mix.mesh.publish_nowait(channel, mix.json_encode { op = "stats", viewers = viewers, likes = likes })
end

-- Collects this node's joins, leaves and likes for a second, and then publishes the room's totals.
local new_likes = {}
local function update_stats(video, likes)
  local is_scheduled = new_likes[video] or access.as_server(mix.timer.after, 1, function()
    local added = new_likes[video]
    new_likes[video] = nil
    return publish_stats(video, added)
  end)
  if is_scheduled then new_likes[video] = (new_likes[video] or 0) + likes end
end

-- Adds the checks that all operations share. `role` is "guest", "user" or "host".
local function operation(role, handle)
  return function(conn, request)
    local user, video = conn:user(), request.video
    if is_over_limit(user or conn:client_id()) then return { error = "slow down" } end
    if math.type(video) ~= "integer" then return { error = "video must be an integer" } end
    if not user then return role == "guest" and handle(conn, request) or { error = "log in first" } end
    if role == "host" and access.refusal(conn, "publish", "moderation:" .. video) then return { error = "not allowed" } end
    local status = read("moderation:" .. video, "user:" .. user)
    if not status then return RETRY end
    return status == "banned" and BANNED or handle(conn, request, status)
  end
end

local operations = {}

operations.join = operation("guest", function(conn, request)
  local video = request.video
  if conn:context_value("video") then return { error = "use one connection for each room" } end
  conn:set_context_value("video", video)
  local err = conn:subscribe("comments:" .. video, { since = "-50" })
    or conn:subscribe("gifts:" .. video, { since = "-5" })
    or conn:subscribe("stats:" .. video)
  update_stats(video, 0)
  return err and { error = err } or OK
end)

operations.comment = operation("user", function(conn, request, status)
  local video, text = request.video, request.text
  if status == "muted" then return { error = "you are muted" } end
  if type(text) ~= "string" or not text:find("%S") or (utf8.len(text) or math.huge) > 200 then
    return { error = "a comment has 1 to 200 characters" }
  end
  local seconds = read("moderation:" .. video, "slow")
  if not seconds then return RETRY end
  if (tonumber(seconds) or 0) > 0 then
    local turn = access.as_server(mix.map.update, "commented:" .. video, conn:user(), function(last)
      if mix.now_ms() >= tonumber(last or "0") + tonumber(seconds) * 1000 then return tostring(mix.now_ms()) end
    end)
    if not turn then return RETRY end
    if not turn.applied then return { error = "slow mode allows one comment every " .. seconds .. " seconds" } end
  end
  -- The name comes from the token, so a viewer cannot comment as someone else.
  local comment = mix.json_encode { op = "new", name = conn:user(), text = text }
  return access.as_server(mix.mesh.publish_nowait, "comments:" .. video, comment) and RETRY or OK
end)

operations.like = operation("user", function(conn, request)
  if conn:context_value("video") ~= request.video then return { error = "join first" } end
  update_stats(request.video, 1)
  return OK
end)

operations.slow = operation("host", function(_, request)
  local seconds = request.seconds
  if math.type(seconds) ~= "integer" or seconds < 0 or seconds > 60 then return { error = "seconds must be from 0 to 60" } end
  return access.as_server(mix.map.set, "moderation:" .. request.video, "slow", tostring(seconds)) and OK or RETRY
end)

operations.moderate = operation("host", function(conn, request)
  local video, user, status = request.video, request.user, request.status
  if type(user) ~= "string" or user == "" or user == conn:user() then return { error = "user must name another user" } end
  if status ~= "muted" and status ~= "banned" and status ~= "allowed" then
    return { error = "status must be muted, banned or allowed" }
  end
  if not access.as_server(mix.map.set, "moderation:" .. video, "user:" .. user, status) then return RETRY end
  if status ~= "banned" then return OK end
  local filter = { user = user, channel = "comments:" .. video, code = 4003, reason = BANNED.error }
  return access.as_server(mix.api.call, "connections.close", filter) and OK or RETRY
end)

local function leave(conn)
  local video = conn:context_value("video")
  if video then update_stats(video, 0) end
end

return { operations = operations, operation = operation, leave = leave }
