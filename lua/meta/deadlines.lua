---@meta deadlines
-- Lua Language Server annotations for the bundled module of deadlines that survive reloads and node failures.

---@class lumesh.DeadlineResult
---@field again? number Repeats the deadline after this number of seconds.
---@field [string] lumesh.UnknownField

---@class lumesh.Deadlines
local deadlines = {}

---Creates or moves a deadline. The options and results are those of `mix.map.set`.
---`started` is true if an attempt of the previous deadline had begun.
---@param name string
---@param seconds number
---@param data? any
---@param options? { only?: "new"|"exists"|"waiting", version?: integer, version_epoch?: string, if_unchanged_since?: string, idempotency_key?: string, as_client?: boolean, [string]: lumesh.UnknownField }
---@return { applied: boolean, started: boolean, reason: string? }? result
---@return string? err
---@return string? code
function deadlines.set(name, seconds, data, options) end

---Declares a deadline that is due once per interval in the whole cluster. Call it at the top level of the script.
---@param name string
---@param seconds number
function deadlines.every(name, seconds) end

---Returns a deadline, or nil if it does not exist.
---@param name string
---@return { at: integer, attempts: integer, data: any }? deadline
---@return string? err
---@return string? code
function deadlines.get(name) end

---Removes a deadline. The results are those of `mix.map.remove`. `started` is true if an attempt had begun.
---@param name string
---@return { applied: boolean, started: boolean, reason: string? }? result
---@return string? err
---@return string? code
function deadlines.cancel(name) end

---Runs the handler for the due deadlines of a map. Call it at the top level of the script.
---@param channel string
---@param handler fun(name: string, data: any, key: string): ...
---@param options? { concurrency?: integer, attempt_seconds?: number, [string]: lumesh.UnknownField }
---@return lumesh.Deadlines
return function(channel, handler, options) end
