;; Wraps a JavaScript function as a lua_CFunction, because a function table accepts only WebAssembly functions.
(module
  (import "host" "call" (func $call (param i32) (result i32)))
  (export "call" (func $call)))
