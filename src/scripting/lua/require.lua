-- `require` and `package`. Modules are files in the script's folder, and each runs once. This file receives its host
-- functions from script-version.ts.
local find, load, done = ...
local env, error, type, setmetatable = _G, error, type, setmetatable
-- Maps a path to a marker whose `by` field is the coroutine that is loading the module. The field is cleared when
-- loading ends.
local loading, marker_metatable = {}, { __close = done }
-- Names that have been loaded. If a script removes one from package.loaded, the module is loaded again.
local loaded_names = {}
local running = coroutine.running
local loaded = {
  _G = env, string = string, table = table, math = math, coroutine = coroutine, utf8 = utf8, os = os, bit = bit,
  mix = mix, io = io, debug = debug,
}
package = package or {}
package.loaded, package.path, package.cpath, package.config = loaded, "?.lua", "", "/\n;\n?\n!\n-\n"
package.preload = {}

function require(name)
  if type(name) ~= "string" then error("bad argument #1 to 'require' (string expected, got " .. type(name) .. ")", 2) end
  local value = loaded[name]
  if value ~= nil then return value end
  local preload = package.preload[name]
  if preload ~= nil then
    value = preload(name)
    if value == nil then value = loaded[name] or true end
    loaded[name] = value
    return value
  end
  local path, err = find(name)
  if path == nil then error(err, 2) end
  value = loaded[path]
  if value ~= nil and not loaded_names[name] then return value end
  if loading[path] and loading[path].by == running() then error("circular require: module '" .. name .. "' is already being loaded", 2) end
  local run
  run, err = load(env, path)
  if run == nil then error(err, 0) end
  local marker <close> = setmetatable({ by = running() }, marker_metatable)
  loading[path] = marker
  value = run(name, path)
  if value == nil then value = loaded[name] end
  if value == nil then value = true end
  loaded[path], loaded[name], loaded_names[name] = value, value, true
  return value
end
