-- Reduces `debug` to the functions that scripts may use. This file runs last in each new global table.
local getinfo, gsub, type, running = debug.getinfo, string.gsub, type, coroutine.running

debug = { traceback = debug.traceback }

-- Lets scripts find source locations. It never returns functions, because some of them belong to the host.
function debug.getinfo(thread, target, what)
  if type(thread) ~= "thread" then thread, target, what = running(), thread, target end
  what = gsub(what or "nSlutr", "[fL]", "")
  if thread == running() and type(target) == "number" then target = target + 1 end
  local info = getinfo(thread, target, what)
  return info
end
