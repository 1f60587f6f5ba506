/** Loads configurations from text, for the tests of this folder. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ConfigError } from '../../src/config/errors.js';
import { loadConfig, type Origins } from '../../src/config/load.js';

/** A file's content with the other sources, or only a file's content. */
export type Input = string | Buffer | (Origins & { readonly yaml?: string });

export function loaderIn(folder: string) {
  const originsOf = (input: Input): Origins => {
    const { yaml, ...rest } = typeof input === 'string' || Buffer.isBuffer(input) ? { yaml: input } : input;
    if (yaml === undefined) return rest;
    const file = join(folder, 'lumesh.yaml');
    writeFileSync(file, yaml);
    return { ...rest, file };
  };
  const load = (input: Input) => loadConfig(originsOf(input)).config;
  const errorOf = (input: Input): ConfigError => {
    try {
      load(input);
    } catch (error) {
      if (error instanceof ConfigError) return error;
      throw error;
    }
    throw new Error(`the configuration was accepted: ${JSON.stringify(input)}`);
  };
  return { originsOf, load, errorOf };
}
