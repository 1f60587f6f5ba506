import t from 'tap';
import { stringify } from 'yaml';
import { type Setting, settings } from '../../../src/config/reference/introspection.js';
import { loads, validate } from '../../config/json-schema-setup.js';

const VARIABLE = ['$', '{ONE}'].join('');
const SAMPLES = [
  ...[
    null,
    true,
    0,
    1,
    1.5,
    5000,
    '',
    '5000',
    '1_000',
    '1e3',
    'Yes',
    'off',
    'text',
    'TCP',
    'socket',
    ' Warn ',
    VARIABLE,
  ],
  ...['10s', '1h 30m', '2 Minutes', '500ms', '64MB', '1.5 GiB', '64k/s', 'a:1, b:2', [], ['a:1', 5], {}],
];

t.test('JSON Schema: accepts every sample value that the loader accepts', async (t) => {
  // Settings of one type and unit share their schema, so one of each is enough.
  const kindOf = ({ path, expected, unit }: Setting): string =>
    `${expected.replace(/\d/g, '')} ${unit} ${path.includes('.0.')}`;
  const examples = new Map(settings().map((setting) => [kindOf(setting), setting.path]));
  const paths = [...examples.values()];
  const prefixes = paths.flatMap((path) => path.split('.').map((_, i, parts) => parts.slice(0, i + 1).join('.')));
  const wronglyRejected: string[] = [];
  for (const path of new Set(prefixes)) {
    for (const value of SAMPLES) {
      const tree = path
        .split('.')
        .reduceRight<unknown>((inner, key) => (key === '0' ? [inner] : { [key]: inner }), value);
      if (!validate(tree) && loads(stringify(tree))) wronglyRejected.push(`${path}: ${JSON.stringify(value)}`);
    }
  }
  t.strictSame(wronglyRejected, []);
});
