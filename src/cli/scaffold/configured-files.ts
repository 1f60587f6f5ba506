/** Finds the files that an application's configuration refers to. It does not validate, because they may not exist yet. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { decodeText } from '../../config/sources/text-file.js';
import { parseYaml } from '../../config/sources/yaml.js';
import { CommandError, EXIT } from '../exit.js';

export interface ConfiguredFile {
  readonly setting: string;
  readonly path: string;
  /** The file's name, if it is in the directory of secrets. */
  readonly secret: string | undefined;
}

const FILE_SETTING = /File$|\.tls\.(ca|cert|key)$|^servers\.\d+\.entry$/;
const SECRET_PATH = /^(?:\/run\/)?secrets\/(\w[\w.-]*)$/;
/** The secrets that can have any value. A public key or the password of another server must come from the user. */
const RANDOM_SETTING = /^access\.users\.\d+\.passwordFile$|\.(hmacSecret|secret)File$/;

export function configuredFiles(config: string): ConfiguredFile[] {
  const bytes = readFileSync(config);
  let settings: unknown;
  try {
    settings = parseYaml(decodeText(bytes));
  } catch (error) {
    throw new CommandError(EXIT.usage, `${config} cannot be read: ${(error as Error).message}`);
  }
  return filesIn(settings, []);
}

/** Returns the names of the secrets for which a random value can be generated. */
export function randomSecrets(files: readonly ConfiguredFile[]): string[] {
  return files.flatMap(({ setting, secret }) => (secret !== undefined && RANDOM_SETTING.test(setting) ? [secret] : []));
}

function filesIn(value: unknown, keys: readonly string[]): ConfiguredFile[] {
  if (typeof value === 'object' && value !== null)
    return Object.entries(value).flatMap(([key, child]) => filesIn(child, [...keys, key]));
  const setting = keys.join('.');
  if (typeof value !== 'string' || value === '' || !FILE_SETTING.test(setting)) return [];
  const path = posix.normalize(value);
  return [{ setting, path, secret: SECRET_PATH.exec(path)?.[1] }];
}
