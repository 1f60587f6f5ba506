/** `lumesh rebalance` with real processes, nginx as a round-robin proxy, and Centrifugo's JavaScript client. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { Centrifuge } from 'centrifuge';
import t from 'tap';
import { WebSocket } from 'ws';
import { Cluster } from '../../processes/cluster.js';
import { missing } from '../../support/missing.js';
import { MAIN } from '../../support/program.js';
import { until } from '../../support/until.js';
import { startNginx } from '../proxies.js';

const CLIENTS = 120;
const UPGRADE = 'proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;';

t.test(
  'lumesh rebalance: stops for sticky clients, and otherwise evens them out without a loss',
  { skip: missing('nginx', '-v'), timeout: 300_000 },
  async (t) => {
    const settings = [
      'servers.0.protocol=centrifuge',
      'clients.subscribe=news',
      'history=[{channels: [news], size: 10000}]',
    ];
    const cluster = await Cluster.start(3, settings, { direct: true });
    t.teardown(() => cluster.stop());
    const { api } = cluster.nodes[2].addresses;
    const addresses = cluster.nodes.map((node) => node.addresses.clients[0]);
    const ports = addresses.map((address) => Number(address.split(':')[1]));
    const proxy = new URL(await startNginx(t, { ports, location: UPGRADE, probe: '/readyz' })).host;
    const post = async (method: string, params: object) => {
      const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
      return (await fetch(`http://${api}/v2/${method}`, request)).json();
    };

    let isSticky = true;
    const clients = Array.from({ length: CLIENTS }, (_, i) => {
      class Socket extends WebSocket {
        constructor() {
          super(`ws://${isSticky ? addresses[i % 4 === 0 ? 1 : 0] : proxy}/connection/websocket`);
        }
      }
      const client = new Centrifuge('ws://unused', { websocket: Socket, minReconnectDelay: 50, timeout: 60_000 });
      const received: number[] = [];
      const subscription = client.newSubscription('news').on('publication', ({ data }) => received.push(data.n));
      subscription.subscribe();
      client.connect();
      t.teardown(() => client.disconnect());
      return { subscription, received };
    });
    await until(() => clients.every(({ subscription }) => subscription.state === 'subscribed'));

    const published: number[] = [];
    const publish = (): void => {
      const n = published.push(published.length + 1);
      publishing = publishing.then(() => post('publish', { channel: 'news', data: { n } }));
    };
    let publishing = Promise.resolve();
    // Each close causes a publish, which that client must recover.
    for (const { subscription } of clients) subscription.on('subscribing', publish);
    const rebalance = () => promisify(execFile)(process.execPath, [MAIN, 'rebalance', '--api', api]);

    await t.rejects(rebalance(), { code: 1, stderr: /return to the same nodes instead of node-2, node-3/ });
    isSticky = false;
    const { stdout } = await rebalance();
    t.comment(stdout);
    t.match(stdout, /^closed 0; connections: node-1 \d+, .*\nThe connections are balanced.\n$/s);
    await until(() =>
      clients.every(
        ({ subscription, received }) => subscription.state === 'subscribed' && received.at(-1) === published.length,
      ),
    );
    for (const { subscription } of clients) subscription.off('subscribing', publish);
    await publishing;
    t.ok(
      clients.every(({ received }) => String(received) === String(published)),
      `${published.length} messages`,
    );
    for (const count of Object.values<number>((await post('connections.list', {})).matching))
      t.ok(Math.abs(count / (CLIENTS / 3) - 1) <= 0.2, `${count} connections`);
  },
);
