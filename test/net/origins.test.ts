import t from 'tap';
import { matchesOrigin } from '../../src/net/origins.js';

/** A configured origin, the origins that match it, and those that do not. */
const CASES: readonly (readonly [string, string[], string[]])[] = [
  [
    'https://*.example.com',
    ['https://a.example.com', 'https://a.b.example.com'],
    [
      'https://example.com',
      'https://aexample.com',
      'http://a.example.com',
      'https://a.example.com:8443',
      'https://a.example.com.other.test',
      'https://other.test/.example.com',
      'null',
    ],
  ],
  [
    'HTTPS://App.Example.com:443/',
    ['https://app.example.com'],
    ['https://appxexample.com', 'https://app.example.com:80'],
  ],
  ['http://example.com', ['http://example.com:80', 'http://EXAMPLE.com'], ['https://example.com']],
  ['http://localhost:*', ['http://localhost', 'http://localhost:5173'], ['http://localhost.other.test']],
  ['https://pr-*.example.com', ['https://pr-12.example.com'], ['https://pr-1.a.example.com']],
  ['http://[::1]:3000', ['http://[::1]:3000'], ['http://[::1]', 'http://1:3000']],
  ['https://*.bücher.example', ['https://a.xn--bcher-kva.example'], ['https://a.bucher.example']],
];

t.test('matchesOrigin: supports wildcards, any letter case and default ports', async (t) => {
  for (const [pattern, matching, others] of CASES)
    t.strictSame(
      [...matching, ...others].filter((origin) => matchesOrigin([pattern], origin)),
      matching,
      pattern,
    );
  t.notOk(matchesOrigin([], ''));
});
