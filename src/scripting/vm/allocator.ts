/** Constants that mirror wasm/allocator.wat. A test checks that they match. */

/** Allocations of at least this size are reported to JavaScript, which checks the CPU limit. */
export const LARGE_BLOCK_BYTES = 65536;

/** The largest block size that has a free list, and the size step between lists. */
const SMALL_BYTES = 256;
const STEP_BYTES = 16;
/** Size of the array of free-list heads. The allocator's `lists` global must point to this many zeroed bytes. */
export const LISTS_BYTES = (SMALL_BYTES / STEP_BYTES + 1) * 4;
