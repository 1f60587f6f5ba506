/** Adds secrets to a Compose file. It inserts text instead of rewriting the file, so that the user's formatting is kept. */
import { readFileSync, writeFileSync } from 'node:fs';
import { isMap, isSeq, parseDocument, stringify, type YAMLMap, type YAMLSeq } from 'yaml';
import { CommandError, EXIT } from '../exit.js';

/** Mounts the secrets in the nodes' containers, and returns the names of those that were not mounted yet. */
export function mountSecrets(file: string, names: readonly string[]): string[] {
  let text = readFileSync(file, 'utf8');
  const added: string[] = [];
  for (const name of names) {
    const { mounts } = secretsIn(text, file, name);
    const targets = mounts.items.map((item) => String(isMap(item) ? (item.get('target') ?? item.get('source')) : item));
    if (targets.includes(name) || targets.includes(`/run/secrets/${name}`)) continue;
    const quoted = stringify(name).trim();
    text = prepend(text, mounts, quoted);
    const { definitions } = secretsIn(text, file, name);
    if (!definitions.has(name)) text = prepend(text, definitions, `${quoted}: { file: secrets/${name} }`);
    added.push(name);
  }
  if (added.length > 0) writeFileSync(file, text);
  return added;
}

function secretsIn(text: string, file: string, name: string): { mounts: YAMLSeq; definitions: YAMLMap } {
  const document = parseDocument(text);
  const [mounts, definitions] = [document.getIn(['x-node', 'secrets']), document.get('secrets')];
  const [error] = document.errors;
  if (error === undefined && isSeq(mounts) && isMap(definitions)) return { mounts, definitions };
  const cause = error?.message ?? 'expected the list x-node.secrets and the section secrets';
  throw new CommandError(EXIT.refused, `cannot add the secret ${name} to ${file}: ${cause}`);
}

function prepend(text: string, collection: YAMLSeq | YAMLMap, item: string): string {
  const [start] = collection.range!;
  if (collection.flow) return `${text.slice(0, start + 1)}${item}, ${text.slice(start + 1)}`;
  const before = text.slice(0, start);
  const [lineStart] = /\r?\n *$/.exec(before)!;
  return `${before}${isSeq(collection) ? '- ' : ''}${item}${lineStart}${text.slice(start)}`;
}
