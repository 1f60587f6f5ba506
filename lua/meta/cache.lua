---@meta cache
-- Lua Language Server annotations for the bundled cache with a maximum size, a lifetime and one load per key at a time.

---@class (exact) lumesh.CacheOptions
---@field max_keys integer Maximum number of values. The least recently used one is evicted first.
---@field ttl_seconds number How long a value is used after it was stored.
---@field wait_seconds? number How long callers wait for the load of another callback. The default is 30.

---@class lumesh.Cache
local cache = {}

---Returns the cached value, or calls `load` and caches its result. Concurrent calls for one key share one load.
---`load` fails by returning `nil` or `false, err`, which is not cached.
---@generic T
---@param key string|number
---@param load? fun(key: any): T?, any?, any?
---@param seconds? number The lifetime of a loaded value. The default is `ttl_seconds`.
---@return T? value
---@return any err
---@return any code
function cache.get(key, load, seconds) end

---Stores a value. A load of the key that is in progress will not replace it.
---@param key string|number
---@param value any
---@param seconds? number The lifetime of the value. The default is `ttl_seconds`.
function cache.set(key, value, seconds) end

---Removes a value. A load of the key that is in progress will not be stored.
---@param key string|number
function cache.delete(key) end

---Removes all values. The loads that are in progress will not be stored.
function cache.clear() end

---Creates a cache for this listener on this node. Call it at the top level of the script.
---@param options lumesh.CacheOptions
---@return lumesh.Cache
return function(options) end
