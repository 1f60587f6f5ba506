/** llhttp as undici ships it: the module is started once, and its memory and strings made readable. */
import { createRequire } from 'node:module';

/** What llhttp calls while it reads: the parser, then what the event is about; answers 0, or a code that stops it. */
export type Callback = (parser: number, ...numbers: number[]) => number;

/** The parts of llhttp's C interface that are used; pointers and codes are numbers. */
interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly _initialize: () => void;
  readonly malloc: (size: number) => number;
  readonly llhttp_alloc: (type: number) => number;
  readonly llhttp_free: (parser: number) => void;
  readonly llhttp_execute: (parser: number, at: number, length: number) => number;
  readonly llhttp_resume: (parser: number) => void;
  readonly llhttp_resume_after_upgrade: (parser: number) => void;
  readonly llhttp_get_error_pos: (parser: number) => number;
  readonly llhttp_get_error_reason: (parser: number) => number;
  readonly llhttp_get_http_major: (parser: number) => number;
  readonly llhttp_get_http_minor: (parser: number) => number;
  readonly llhttp_get_method: (parser: number) => number;
  readonly llhttp_method_name: (method: number) => number;
}

export interface Llhttp extends Exports {
  /** A C string of llhttp's memory; empty for a null pointer. */
  text(pointer: number): string;
}

export function startLlhttp(env: Readonly<Record<string, Callback>>): Llhttp {
  const bytes: Buffer = createRequire(import.meta.url)('undici/lib/llhttp/llhttp-wasm.js');
  const exports = new WebAssembly.Instance(new WebAssembly.Module(bytes), { env }).exports as unknown as Exports;
  exports._initialize();
  return {
    ...exports,
    text(pointer) {
      if (pointer === 0) return '';
      const memory = Buffer.from(exports.memory.buffer);
      return memory.toString('latin1', pointer, memory.indexOf(0, pointer));
    },
  };
}
