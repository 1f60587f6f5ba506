/** Tests that a client of each bundled protocol can publish without waiting for the counts of other nodes. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { loadScript } from '../harness.js';

type Encode = (channel: string, wait: unknown) => string;

const PROTOCOLS: Record<string, [encode: Encode, zeroCounts: RegExp | string]> = {
  websocket: [(channel, wait) => JSON.stringify({ op: 'publish', channel, data: 'x', wait }), /"success":0,"fail":0/],
  jsonrpc: [
    (channel, wait) => `${JSON.stringify({ id: 1, method: 'publish', params: [channel, 'x', { wait }] })}\n`,
    /"success":0/,
  ],
  socket: [(channel, wait) => `publish${wait ? '' : '_nowait'} ${channel} x\n`, /^success 0 fail 0/],
  length: [(channel, wait) => `\0\0\0\x04${wait ? 'p' : 'n'}${channel}\nx`, `p${'\0'.repeat(8)}`],
};

for (const [name, [encode, zeroCounts]] of Object.entries(PROTOCOLS))
  t.test(`entry.${name}.lua: a publish that does not wait lets the next request run`, async (t) => {
    const protocol = name === 'websocket' ? name : 'socket';
    const options = [{ name: 'publish', value: 'a' }];
    const { host, script, connect } = await loadScript(t, readFileSync(`lua/entry.${name}.lua`, 'utf8'), {
      protocol,
      options,
    });
    // The counts never arrive.
    const publishes = t.capture(host, 'publish', () => null);
    const client = protocol === 'socket' ? host.open('1', protocol) : connect();
    if (protocol === 'socket') script.connected(client);
    const publish = (channel: string, wait: unknown): string[] => {
      const [request, before] = [Buffer.from(encode(channel, wait)), client.texts.length];
      if (protocol === 'socket') script.received(client, request);
      else script.message(client, request, false);
      return client.texts.slice(before);
    };
    t.match(publish('a', false), [zeroCounts]);
    t.match(publish('b', false), [/may not publish/]);
    if (name === 'websocket' || name === 'jsonrpc') t.match(publish('a', 'no'), [/wait.* must be a boolean/]);
    t.strictSame(publish('a', true), []);
    t.equal(publishes().length, 2);
  });
