-- Runs first in each VM. Returns a function that strips debug information from the runtime's own chunks, and
-- collectgarbage.
local dump, load = string.dump, load
return function(f) return load(dump(f, true), "=?", "b") end, collectgarbage
