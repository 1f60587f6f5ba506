-- Configuration for `luacheck .`, which test/scripting/vm/files.test.ts runs if luacheck is installed.
std = "lua54"
max_line_length = 140
-- Callbacks declare all their parameters, used or not.
unused_args = false
exclude_files = { "node_modules", ".tap", "test/connmix", "lua/meta" }

-- Callbacks that scripts define, and the libraries that lumesh provides.
globals = {
  "on_handshake", "on_connect", "on_message", "on_close", "on_gap", "on_sse", "on_call", "protocol_input", "protocol_decode", "protocol_encode",
  "on_subscribe", "on_publish", "on_rpc", "on_refresh", "on_sub_refresh", "on_disconnect", "on_presence",
  "on_occupancy", "on_consumer_event",
}
read_globals = { "mix", "bit" }

-- The runtime's own Lua files define the globals that scripts use.
files["src/scripting/lua"].globals = {
  "mix", "bit", "debug", "package", "require", "print", "string", "table", "math", "tonumber",
  "unpack", "loadstring", "getfenv", "setfenv", "module", "newproxy", "gcinfo", "io", "coroutine",
}
files["src/testing"].globals = { "package" }
