;; Wraps a JavaScript function as a lua_Hook. See function.wat.
(module
  (import "host" "call" (func $call (param i32 i32)))
  (export "call" (func $call)))
