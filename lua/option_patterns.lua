-- Reads a listener option that selects channels or RPC methods: true, false, or patterns that are separated by spaces.
-- In a pattern, "*" matches any text. In a list that starts with "*", a leading "!" excludes a pattern, and the last
-- match decides. For example, "* !*:* chat:*" selects the names without a colon and those that start with "chat:".

-- The spellings that the configuration accepts for a boolean.
local BOOLEANS = {
  ["true"] = true, yes = true, on = true, ["1"] = true,
  ["false"] = false, no = false, off = false, ["0"] = false,
}

-- `pieces` are the strings around each "*". Taking the first occurrence of each one needs no backtracking.
local function matches(pieces, name)
  local first, last = pieces[1], pieces[#pieces]
  if #pieces == 1 then return name == first end
  if name:sub(1, #first) ~= first then return false end
  local pos = #first + 1
  for i = 2, #pieces - 1 do
    local _, stop = name:find(pieces[i], pos, true)
    if not stop then return false end
    pos = stop + 1
  end
  local last_start = #name - #last + 1
  return last_start >= pos and name:sub(last_start) == last
end

-- Returns a function that tells whether the option selects a name. An option that is not set selects all names.
return function(option_name)
  local value = mix.server.option(option_name)
  local text = value == nil and "true" or tostring(value):match("^%s*(.-)%s*$")
  local selects_all = BOOLEANS[text:lower()]
  if selects_all ~= nil then
    return function() return selects_all end
  end
  if text == "" or type(value) == "table" then
    error("option " .. option_name .. ": expected true, false or patterns that are separated by spaces")
  end
  local entries, has_exclusions = {}, text:find("^%*%s")
  for word in text:gmatch("%S+") do
    local entry = { is_excluded = has_exclusions and word:sub(1, 1) == "!" }
    for piece in (word:sub(entry.is_excluded and 2 or 1) .. "*"):gmatch("([^*]*)%*") do entry[#entry + 1] = piece end
    entries[#entries + 1] = entry
  end
  return function(name)
    for i = #entries, 1, -1 do
      if matches(entries[i], name) then return not entries[i].is_excluded end
    end
    return false
  end
end
