/** Runs copies of the released Centrifugo script and its proxy module, together and with their current counterparts. */
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ProxyBackend, RawClient } from '../../adapters/centrifuge/proxy-backend.js';
import { shipped, urlOf } from '../../adapters/centrifuge/servers.js';
import { startNode } from '../../node/cluster.js';
import { load } from '../../scripting/permissions/harness.js';
import { temporaryDirectory } from '../../support/directories.js';
import { baselineFile, baselineMissing, CHECKOUT } from './baseline.js';

for (const copies of [['entry.centrifuge.lua'], ['proxies.lua'], ['entry.centrifuge.lua', 'proxies.lua']])
  t.test(`Upgrade: the released ${copies.join(' with ')} works`, { skip: baselineMissing }, async (t) => {
    const backend = await new ProxyBackend().listen();
    t.teardown(() => backend.close());
    const proxies = { ...backend.options('subscribe'), ...backend.options('publish'), ...backend.options('rpc') };
    const folder = temporaryDirectory(t);
    const entry = join(folder, 'entry.lua');
    copyFileSync(`${CHECKOUT}/lua/entry.centrifuge.lua`, entry);
    for (const name of copies)
      writeFileSync(join(folder, name.replace('.centrifuge', '')), baselineFile(`lua/${name}`));
    const node = await startNode('node-1', { servers: [shipped(proxies, { entry })] });
    t.teardown(() => node.close());
    const client = await RawClient.open(urlOf(node));
    t.teardown(() => client.socket.terminate());
    await client.call('connect');
    const outcomes = [
      await client.outcome('subscribe', { channel: 'news' }),
      await client.outcome('subscribe', { channel: 'news#42' }),
      await client.outcome('publish', { channel: 'news', data: {} }),
      await client.outcome('rpc', { method: 'any', data: {} }),
    ];
    t.strictSame(outcomes, ['ok', 'error 103', 'ok', 'ok']);
    const files = Object.fromEntries(
      readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), 'utf8')]),
    );
    const { script } = await load(t, files, {}, { protocol: 'centrifuge' });
    t.equal(script.readsClaims, false, 'connections need not store their claims');
  });
