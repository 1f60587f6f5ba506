/** Loads and caches the runtime's own files in lua/ and wasm/. */
import { readFileSync } from 'node:fs';
import { packagePath } from '../../runtime/package-path.js';

const texts = new Map<string, Buffer>();
const modules = new Map<string, Promise<WebAssembly.Module>>();

/** Returns the contents of lua/NAME.lua. */
export function luaFile(name: string): Buffer {
  return cached(texts, name, () => readFileSync(packagePath(`src/scripting/lua/${name}.lua`)));
}

/** Returns the compiled module wasm/NAME.wasm. */
export function wasmFile(name: string): Promise<WebAssembly.Module> {
  return cached(modules, name, () => WebAssembly.compile(readFileSync(packagePath(`src/scripting/wasm/${name}.wasm`))));
}

function cached<T>(map: Map<string, T>, name: string, read: () => T): T {
  const known = map.get(name) ?? read();
  map.set(name, known);
  return known;
}
