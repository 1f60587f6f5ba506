/** The two sides that the JSON Schema tests compare: a validator of the schema, and the configuration loader. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Ajv } from 'ajv';
import t from 'tap';
import { loadConfig } from '../../src/config/load.js';
import { configurationSchema } from '../../src/config/reference/json-schema.js';

export const validate = new Ajv({ strict: false }).compile(configurationSchema());
const file = join(t.testdir(), 'lumesh.yaml');

export function loads(yaml: string): boolean {
  // Some file systems flush a file that is overwritten, which is slow.
  rmSync(file, { force: true });
  writeFileSync(file, yaml);
  try {
    loadConfig({ file, env: { ONE: '1' } });
    return true;
  } catch {
    return false;
  }
}
