-- A per-node rate limiter with one-second windows. The function that it returns counts one action for a key and returns
-- true if the key has exceeded the limit.
--
--   local is_over_limit = require("rate")(10)
--   if is_over_limit(conn:client_id()) then return end

return function(limit)
  local max_per_second = tonumber(limit) or error("expected a number of actions per second, got " .. tostring(limit), 2)
  -- Only the counts for the current second are stored.
  local current_second, counts = 0, {}
  return function(key)
    local now = mix.now_ms() // 1000
    if now ~= current_second then current_second, counts = now, {} end
    counts[key] = (counts[key] or 0) + 1
    return counts[key] > max_per_second
  end
end
