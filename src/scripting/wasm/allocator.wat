;; Lua's allocator, with a memory limit. It runs for every allocation, so it calls JavaScript only for large blocks and
;; failures. Freed small blocks go to free lists, one per 16 bytes of size, because every callback allocates and frees
;; the same few sizes.
(module
  (import "lua" "realloc" (func $realloc (param i32 i32) (result i32)))
  (import "lua" "free" (func $free (param i32)))
  ;; Reports that a large block is being allocated, resized or freed (old size, new size).
  (import "lua" "large" (func $large (param i32 i32)))
  ;; Reports a failed allocation.
  (import "lua" "refused" (func $refused))
  (import "lua" "memory" (memory 1))

  ;; Bytes that Lua has allocated, and the limit.
  (global $used (mut i32) (i32.const 0))
  (global $limit (mut i32) (i32.const 0))
  ;; Address of the free-list heads (4 bytes each, zeroed). It must be set before the first call.
  (global $lists (mut i32) (i32.const 0))
  ;; Total size of the blocks in the free lists.
  (global $kept (mut i32) (i32.const 0))

  ;; Constants used below. A test compares them with vm/wasm.ts.
  ;;   65536   minimum size of a large block
  ;;   256     largest block size that has a free list
  ;;   524288  maximum total size of the free lists
  ;;   16      size step between free lists

  ;; $own is the user data pointer from lua_newstate. It is unused.
  (func $allocate (param $own i32) (param $pointer i32) (param $old i32) (param $new i32) (result i32)
    (local $list i32)
    ;; For a new block, Lua passes the object type as $old.
    (if (i32.eqz (local.get $pointer))
      (then
        (if (i32.eqz (local.get $new)) (then (return (i32.const 0))))
        (local.set $old (i32.const 0))))
    ;; Free the block, or add it to its free list.
    (if (i32.eqz (local.get $new))
      (then
        (global.set $used (i32.sub (global.get $used) (local.get $old)))
        (if (i32.ge_u (local.get $old) (i32.const 65536))
          (then (call $large (local.get $old) (i32.const 0))))
        (if (i32.and
              (i32.le_u (local.get $old) (i32.const 256))
              (i32.lt_u (global.get $kept) (i32.const 524288)))
          (then
            (local.set $list
              (i32.add
                (global.get $lists)
                (i32.shr_u
                  (i32.and (i32.add (local.get $old) (i32.const 15)) (i32.const -16))
                  (i32.const 2))))
            ;; The first 4 bytes of a free block point to the next block in its list.
            (i32.store (local.get $pointer) (i32.load (local.get $list)))
            (i32.store (local.get $list) (local.get $pointer))
            (global.set $kept
              (i32.add
                (global.get $kept)
                (i32.and (i32.add (local.get $old) (i32.const 15)) (i32.const -16))))
            (return (i32.const 0))))
        (call $free (local.get $pointer))
        (return (i32.const 0))))
    (if (i32.ge_u (i32.or (local.get $old) (local.get $new)) (i32.const 65536))
      (then (call $large (local.get $old) (local.get $new))))
    (if (i32.gt_u (local.get $new) (local.get $old))
      (then
        (if (i32.gt_u
              (i32.sub (i32.add (global.get $used) (local.get $new)) (local.get $old))
              (global.get $limit))
          (then
            (call $refused)
            (return (i32.const 0))))))
    ;; Take a small block from its free list, or allocate the full size of its size class.
    (if (i32.le_u (local.get $new) (i32.const 256))
      (then
        (if (i32.eqz (local.get $pointer))
          (then
            (if (local.tee $pointer
                  (i32.load
                    (local.tee $list
                      (i32.add
                        (global.get $lists)
                        (i32.shr_u
                          (i32.and (i32.add (local.get $new) (i32.const 15)) (i32.const -16))
                          (i32.const 2))))))
              (then
                (i32.store (local.get $list) (i32.load (local.get $pointer)))
                (global.set $kept
                  (i32.sub
                    (global.get $kept)
                    (i32.and (i32.add (local.get $new) (i32.const 15)) (i32.const -16))))
                (global.set $used (i32.add (global.get $used) (local.get $new)))
                (return (local.get $pointer))))))
        (local.set $pointer
          (call $realloc
            (local.get $pointer)
            (i32.and (i32.add (local.get $new) (i32.const 15)) (i32.const -16))))))
    (if (i32.gt_u (local.get $new) (i32.const 256))
      (then (local.set $pointer (call $realloc (local.get $pointer) (local.get $new)))))
    (if (i32.eqz (local.get $pointer))
      (then
        (call $refused)
        (return (i32.const 0))))
    (global.set $used (i32.sub (i32.add (global.get $used) (local.get $new)) (local.get $old)))
    (local.get $pointer))

  (export "allocate" (func $allocate))
  (export "used" (global $used))
  (export "limit" (global $limit))
  (export "lists" (global $lists)))
