-- A per-node rate limiter with one-second windows. The function that it returns counts one action for a key and returns
-- true if the key has exceeded the limit.
--
--   local is_over_limit = require("rate")(10)
--   if is_over_limit(conn:client_id()) then return end

return function(limit)
  local most = tonumber(limit) or error("expected a number of actions per second, got " .. tostring(limit), 2)
  -- Only the counts for the current second are stored.
  local second, counts = 0, {}
  return function(who)
    local now = mix.now_ms() // 1000
    if now ~= second then second, counts = now, {} end
    counts[who] = (counts[who] or 0) + 1
    return counts[who] > most
  end
end
