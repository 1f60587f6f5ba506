import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import ts from 'typescript';
import { KIND_OF } from '../../src/wire/frame-registry.js';
import { definitions, MESSAGE_OF } from './arbitrary.js';

const FRAMES = ['frames/index.ts', 'frames/history.ts', 'frames/durable.ts', 'frames/presence.ts'].map((name) =>
  fileURLToPath(new URL(`../../src/core/${name}`, import.meta.url)),
);

/** Returns the field names of each frame interface, including inherited fields. */
function interfaces(): Map<string, { kind: string | null; fields: string[] }> {
  const tree = ts.createSourceFile(
    'frames/index.ts',
    FRAMES.map((file) => readFileSync(file, 'utf8')).join('\n'),
    ts.ScriptTarget.ES2022,
    true,
  );
  const found = new Map<string, { kind: string | null; fields: string[] }>();
  tree.forEachChild((node) => {
    if (!ts.isInterfaceDeclaration(node)) return;
    const parent = node.heritageClauses?.[0].types[0].getText(tree).match(/\w+(?=[,>])|^\w+$/)?.[0];
    const fields = [...(parent ? found.get(parent)!.fields : [])];
    let kind: string | null = null;
    for (const member of node.members) {
      if (!ts.isPropertySignature(member)) continue;
      const name = member.name.getText(tree);
      if (name === 'kind') kind = member.type!.getText(tree).replace(/'/g, '');
      else fields.push(name);
    }
    found.set(node.name.text, { kind, fields });
  });
  return found;
}

const fieldsOf = (message: string) =>
  (definitions[`lumesh.peer.${message}`].type as { field: { name: string }[] }).field.map((field) => field.name);

t.test('peer.proto: every core frame has a message with the same fields', async (t) => {
  const kinds = new Set<string>();
  for (const [name, { kind, fields }] of interfaces()) {
    if (kind === null) continue;
    kinds.add(kind);
    const message = MESSAGE_OF.get(kind);
    if (message === undefined) {
      t.fail(`${name} has no message in proto/peer.proto; add one, and add the field "${kind}" to Frame`);
      continue;
    }
    t.strictSame(fieldsOf(message).sort(), fields.sort(), `${name} has the same fields as its message`);
  }
  for (const kind of KIND_OF.values()) {
    if (kind.lane !== 'link') t.ok(kinds.has(kind.name), `${kind.name} in peer.proto has a core frame type`);
  }
});

t.test('peer.proto: nested records have the same fields as their interfaces', async (t) => {
  for (const [name, { kind, fields }] of interfaces()) {
    if (kind !== null || definitions[`lumesh.peer.${name}`] === undefined) continue;
    t.strictSame(fieldsOf(name).sort(), fields.sort(), name);
  }
});
