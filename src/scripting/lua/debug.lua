-- Reduces `debug` to the functions that scripts may use. This file runs last in each new global table.
local getinfo, gsub, type, running = debug.getinfo, string.gsub, type, coroutine.running

debug = { traceback = debug.traceback }

-- Lets scripts find source locations. It never returns functions, because some of them belong to the host.
function debug.getinfo(thread, of, what)
  if type(thread) ~= "thread" then thread, of, what = running(), thread, of end
  what = gsub(what or "nSlutr", "[fL]", "")
  if thread == running() and type(of) == "number" then of = of + 1 end
  local info = getinfo(thread, of, what)
  return info
end
