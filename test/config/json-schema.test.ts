/** Checks that lumesh.schema.json is current, and that a JSON Schema validator agrees with the loader. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { parse } from 'yaml';
import { configurationSchema } from '../../src/config/reference/json-schema.js';
import { schema } from '../../src/config/schema.js';
import { loads, validate } from './json-schema-setup.js';

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');

t.test('JSON Schema: the committed file is current', async (t) => {
  const generated = JSON.stringify(configurationSchema());
  t.ok(JSON.stringify(JSON.parse(read('lumesh.schema.json'))) === generated, 'run `npm run docs` to update it');
});

t.test('JSON Schema: accepts the defaults and the template', async (t) => {
  t.ok(validate(schema.parse({})));
  t.ok(validate(parse(read('templates/chat/lumesh.yaml'))));
});

t.test('JSON Schema: agrees with the loader on short forms and mistakes', async (t) => {
  const cases: [string, boolean][] = [
    ['# only a comment', true],
    ['servers: { port: 7000, protocol: tcp, slowConsumerPolicy: drop }', true],
    ['servers: [{ options: { path: /ws, limit: 5, key: { value: x } } }]', true],
    ['servers: [{ options: [{ name: path, value: /ws }, { limit: 5 }] }]', true],
    ['servers: [&first { port: 7000 }, { <<: *first, port: 7001 }]', true],
    ['history: { channels: room.*, ttlSeconds: 1h }', true],
    ['server: []', false],
    ['servers: [{ prot: 7000 }]', false],
    ['servers: [{ port: 70000 }]', false],
    ['servers: [{ protocol: mqtt }]', false],
    ['drainSeconds: 10MB', false],
    ['historyBytes: 10s', false],
    ['api: { insecure: maybe }', false],
    ['cluster: text', false],
  ];
  for (const [yaml, isValid] of cases) t.strictSame([validate(parse(yaml)), loads(yaml)], [isValid, isValid], yaml);
});
