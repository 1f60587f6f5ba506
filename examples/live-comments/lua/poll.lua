-- A timed poll with one vote per user. Each operation takes a connection and a request, and returns the response.
local access = require "access"
local deadlines = require "deadlines"
local is_over_limit = require("rate")(5)

-- A poll's map has one ballot for each user, and the key "status". Entries are listed in the order of their last
-- write, so a ballot counts if it precedes the status "over".
local function count(poll)
  local map, err = mix.map.get("ballots:" .. poll.id)
  if not map then return nil, err end
  local tally = { totals = {}, votes = 0 }
  for i in ipairs(poll.choices) do tally.totals[i] = 0 end
  for _, entry in ipairs(map.entries) do
    if entry.data == "over" then break end
    local choice = tonumber(entry.data)
    if choice then tally.totals[choice], tally.votes = tally.totals[choice] + 1, tally.votes + 1 end
  end
  return tally
end

local cleanups = deadlines("deadlines:cleanups", function(id) return mix.map.clear("ballots:" .. id) end)

-- Publishes the totals about once per second, and then the result. After a failure, any node may repeat any step.
local polls = deadlines("deadlines:polls", function(channel, poll)
  local is_over = mix.now_ms() >= poll.ends_at
  local wanted = is_over and "over" or "open"
  local updated, update_error = mix.map.update("ballots:" .. poll.id, "status", function(status)
    if status ~= "over" and status ~= wanted then return wanted end
  end)
  if not updated then return nil, update_error end
  local tally, count_error = count(poll)
  if not tally then return nil, count_error end

  local message = assert(mix.json_encode { op = is_over and "result" or "totals", poll = poll, totals = tally.totals })
  local key = poll.id .. ":" .. (is_over and "result" or tally.votes)
  local _, _, err = mix.mesh.publish(channel, message, "text", { idempotency_key = key })
  if err then return nil, err end
  if not is_over then return { again = 0.5 } end
  return cleanups.set(poll.id, 600)
end)

local function failure(err, code)
  mix.log(mix.WARN, "a poll request failed: " .. err)
  return { error = code == "limit_exceeded" and "a limit was reached" or "try again" }
end

local function is_between(value, min, max)
  return math.type(value) == "integer" and value >= min and value <= max
end

-- Adds the checks that all operations share. `action` names the channel rule that must allow the request.
local function operation(action, handle)
  return function(conn, request)
    if not conn:user() and request.op ~= "watch" then return { error = "log in first" } end
    if is_over_limit(conn:user() or conn:client_id()) then return { error = "slow down" } end
    if math.type(request.video) ~= "integer" then return { error = "video must be an integer" } end
    local channel = "poll:" .. request.video
    if access.refusal(conn, action, channel) then return { error = "not allowed" } end
    return access.as_server(handle, conn, request, channel) -- Only the server may write ballots and deadlines.
  end
end

local watch = operation("subscribe", function(conn, _, channel)
  local err, _, code = conn:subscribe(channel, { since = "-1" }) -- Start with the latest totals or result.
  return err and failure(err, code) or { success = true }
end)

local start = operation("publish", function(_, request, channel)
  local question, choices, seconds = request.question, request.choices, request.seconds
  local is_valid = type(question) == "string" and type(choices) == "table" and is_between(#choices, 2, 10)
  for i = 1, is_valid and #choices or 0 do is_valid = is_valid and type(choices[i]) == "string" end
  if not is_valid then return { error = "a poll needs a question and 2 to 10 choices" } end
  if not is_between(seconds, 1, 3600) then return { error = "seconds must be from 1 to 3600" } end

  local poll = { id = mix.uuid(), question = question, choices = choices, ends_at = mix.now_ms() + seconds * 1000 }
  local result, err, code = polls.set(channel, 0, poll, { only = "new" })
  if not result then return failure(err, code) end
  return result.applied and { success = true, id = poll.id } or { error = "another poll is running" }
end)

-- The voters whose ballots count, for each poll that has ended. The value is false while the ballots are being read.
local counted_voters = {}

-- The list is final, so all requests on this node share one read for a minute. Returns nil until that read is complete.
local function voters_of(ballots)
  if counted_voters[ballots] ~= nil then return counted_voters[ballots] or nil end
  if not mix.timer.after(60, function() counted_voters[ballots] = nil end) then return nil end
  counted_voters[ballots] = false
  local map = mix.map.get(ballots)
  local voters = map and {}
  for _, entry in ipairs(map and map.entries or {}) do
    if entry.data == "over" then break end
    voters[entry.key] = true
  end
  counted_voters[ballots] = voters
  return voters
end

-- Returns `response` if the voter's stored ballot counts. Another node may have closed the poll before it arrived.
local function if_counted(ballots, voter, response)
  local status, err = mix.map.get(ballots, { key = "status" })
  if not status then return failure(err) end
  if not status.entries[1] or status.entries[1].data ~= "over" then return response end
  local voters = voters_of(ballots)
  if not voters then return { error = "try again" } end
  return voters[voter] and response or { error = "the poll is over" }
end

local vote = operation("subscribe", function(conn, request, channel)
  if type(request.id) ~= "string" or #request.id ~= 36 or request.id:find("[^%x-]") then return { error = "no such poll" } end
  local ballots, voter, repeated = "ballots:" .. request.id, "user:" .. conn:user(), { error = "you have already voted" }
  local deadline, read_error = polls.get(channel)
  if read_error then return failure(read_error) end
  local poll = deadline and deadline.data
  if not poll or poll.id ~= request.id or mix.now_ms() >= poll.ends_at then
    local stored, err = mix.map.get(ballots, { key = voter })
    if not stored then return failure(err) end
    return stored.entries[1] and if_counted(ballots, voter, repeated) or { error = "the poll is over" }
  end
  if not is_between(request.choice, 1, #poll.choices) then return { error = "no such choice" } end

  local ballot, err, code = mix.map.set(ballots, voter, request.choice, "text", { only = "new" })
  if not ballot then return failure(err, code) end
  return if_counted(ballots, voter, ballot.applied and { success = true } or repeated)
end)

return { watch = watch, start = start, vote = vote }
