/** Guards the settings of `clients.token` that turn authentication on, so that a blank value cannot leave it off. */

const KEYS = ['hmacSecret', 'rsaPublicKey', 'ecdsaPublicKey', 'jwksUrl'];
const KEY_FILES = KEYS.map((name) => `${name}File`);
const SETTINGS = [...KEYS, ...KEY_FILES];

export function isTokenKey(path: readonly string[]): boolean {
  return path.length === 3 && path[0] === 'clients' && path[1] === 'token' && SETTINGS.includes(path[2]);
}

export function containsKey(token: unknown): boolean {
  return SETTINGS.some((name) => (token as Record<string, unknown> | null | undefined)?.[name]);
}

/** Removes the blank keys and key files from `token`. Reports them if no other key is set. */
export function checkTokenKeys(
  token: Record<string, unknown>,
  sourceOf: (path: string) => string,
  report: (path: readonly string[], text: string) => void,
): void {
  const hasKey = containsKey(token);
  // The output of `lumesh config print` lists all key files as "", and it must stay a valid configuration.
  const sources = new Set(KEY_FILES.map((name) => sourceOf(`clients.token.${name}`)));
  const isPrinted = KEY_FILES.every((name) => token[name] === '') && sources.size === 1;
  const isFromFile = !/^(LUMESH_|--set)/.test([...sources][0]);
  for (const name of SETTINGS) {
    // The schema refuses an empty key in every case.
    if (token[name] !== null && (token[name] !== '' || KEYS.includes(name))) continue;
    if (!hasKey && !(isPrinted && isFromFile && KEY_FILES.includes(name)))
      report(
        ['clients', 'token', name],
        'an empty value is not allowed, because it would turn authentication off; give it a value, or remove the setting',
      );
    delete token[name];
  }
}
