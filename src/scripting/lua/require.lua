-- `require` and `package`. Modules are files in the script's folder, and each runs once. This file receives its host
-- functions from script-version.ts.
local find, load, done = ...
local env, error, type, setmetatable, ipairs = _G, error, type, setmetatable, ipairs
-- Maps a path to a marker whose `by` field is the coroutine that is loading the module. The field is cleared when
-- loading ends.
local loading, marker_metatable = {}, { __close = done }
-- Names that have been loaded. If a script removes one from package.loaded, the module is loaded again.
local loaded_names = {}
local running, find_text = coroutine.running, string.find
local loaded = {
  _G = env, string = string, table = table, math = math, coroutine = coroutine, utf8 = utf8, os = os, bit = bit,
  mix = mix, io = io, debug = debug,
}
package = package or {}
local package = package
package.loaded, package.path, package.cpath, package.config = loaded, "?.lua;?/init.lua", "", "/\n;\n?\n!\n-\n"
package.preload, loaded.package = {}, package
-- Built-in modules whose names scripts may already use. They are not files in lua/, because such a file would hide a
-- script's cache/init.lua in the same folder, and a module that the script's own searcher provides.
local fallbacks = package.fallbacks or {}
package.fallbacks = nil

-- A file runs once even if several names refer to it, such as "a.b" and "a/b".
local function run_file(name, path)
  local value = loaded[path]
  if value ~= nil and not loaded_names[name] then return value end
  if loading[path] and loading[path].by == running() then error("circular require: module '" .. name .. "' is already being loaded", 3) end
  local run, err = load(env, path)
  if run == nil then error(err, 0) end
  local marker <close> = setmetatable({ by = running() }, marker_metatable)
  loading[path] = marker
  value = run(name, path)
  if value == nil then value = loaded[name] end
  if value == nil then value = true end
  loaded[path], loaded_names[name] = value, true
  return value
end

local function search_preload(name)
  return package.preload[name], ":preload:"
end

local function search_files(name)
  local path, err = find(name, type(package.path) == "string" and package.path or nil)
  if path == nil then return err end
  -- A script can call the loader itself, so the path must not come from the loader's arguments.
  return function() return run_file(name, path) end, path
end

package.searchers = { search_preload, search_files }

-- Returns only the module. Lua 5.4's second result would change calls such as `table.insert(list, require "a")`.
function require(name)
  if type(name) ~= "string" then error("bad argument #1 to 'require' (string expected, got " .. type(name) .. ")", 2) end
  if loaded[name] then return loaded[name] end
  local problems
  for _, search in ipairs(package.searchers) do
    local loader, data = search(name)
    if type(loader) == "string" then
      problems = problems and problems .. "\n\t" .. loader or loader
    elseif loader then
      local value = loader(name, data)
      if value ~= nil then loaded[name] = value elseif loaded[name] == nil then loaded[name] = true end
      return loaded[name]
    end
  end
  -- The fallback must not hide that the script's own file was refused.
  if fallbacks[name] and not find_text(problems or "", "module '" .. name .. "' refused", 1, true) then
    loaded[name] = fallbacks[name]
    return loaded[name]
  end
  error(problems or "module '" .. name .. "' not found", 2)
end
