/** Runs the entry scripts and the access module of the baseline, together and with their current counterparts. */
import { readFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import { fingerprint } from '../../../src/access/released-scripts.js';
import { tokenOf } from '../../node/tokens.js';
import { GUARDED, load } from '../../scripting/permissions/harness.js';
import { until } from '../../support/until.js';
import { baselineFile, baselineMissing, CHECKOUT } from './baseline.js';

const versionsOf = (name: string): [string, string][] => [
  ['released', baselineFile(`lua/${name}`)],
  ['current', readFileSync(`${CHECKOUT}/lua/${name}`, 'utf8')],
];

const TOKEN = await tokenOf('ann');
const REQUESTS = [
  ['subscribe', 'user:ann'],
  ['subscribe', 'user:bob'],
  ['publish', 'news.a'],
  ['publish', 'user:bob'],
];
const UPGRADE = `GET /?token=${TOKEN} HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}\r\n\r\n`;

/** Encodes a request for each TCP entry. */
const PACKETS = {
  socket: (op, argument) => Buffer.from(`${op} ${argument} x\n`),
  jsonrpc: (method, argument) =>
    Buffer.from(`${JSON.stringify({ jsonrpc: '2.0', id: 1, method, params: [argument, 'x'] })}\n`),
  length(op, argument) {
    const payload = Buffer.from(op[0] + argument + (op === 'publish' ? '\nx' : ''));
    return Buffer.from([0, 0, 0, payload.length, ...payload]);
  },
  'websocket-in-lua'(op, argument) {
    const payload = Buffer.from(op === 'publish' ? `${argument} x` : argument);
    return op === 'login' ? Buffer.from(UPGRADE) : Buffer.from([0x81, 0x80 + payload.length, 0, 0, 0, 0, ...payload]);
  },
};

async function check(t: Test, entry: string, files: Record<string, string>) {
  const protocol = entry === 'websocket' ? entry : 'socket';
  const { host, script, open, warnings } = await load(t, files, GUARDED, { protocol });
  t.strictSame(warnings(), []);
  if (protocol === 'websocket') {
    const { ask } = await open('ann');
    for (const [op, channel] of REQUESTS) await ask({ op, channel, data: 'x' });
    t.match((await open()).decision, { status: 401 });
  } else {
    const connection = host.open('1', 'socket');
    script.connected(connection);
    const beforeLogin = entry === 'websocket-in-lua' ? [] : [['subscribe', 'news.a']];
    const requests = [...beforeLogin, ['login', TOKEN], ...REQUESTS];
    for (const request of requests) script.received(connection, PACKETS[entry](...request));
    await until(() => connection.sent.length === requests.length);
  }
  t.strictSame(
    [host.subscriptions, host.published.map(({ channel }) => channel), host.errors],
    [['1 + user:ann'], ['news.a'], []],
  );
}

t.test('Entry scripts: apply the key and the rules with each access module', { skip: baselineMissing }, async (t) => {
  const tested = new Set<string>();
  for (const entry of ['websocket', ...Object.keys(PACKETS)])
    for (const [entryVersion, entryText] of versionsOf(`entry.${entry}.lua`))
      for (const [moduleVersion, moduleText] of versionsOf('access.lua')) {
        const key = fingerprint(entryText + moduleText);
        if (tested.has(key)) continue;
        tested.add(key);
        await t.test(`the ${entryVersion} entry.${entry}.lua with the ${moduleVersion} access.lua`, (t) =>
          check(t, entry, { 'entry.lua': entryText, 'access.lua': moduleText }),
        );
      }
});
