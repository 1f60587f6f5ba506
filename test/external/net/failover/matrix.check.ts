/**
 * Runs the manual's proxies, clients and alerts in front of three nodes, through the events in the arguments. An argument is an
 * event of events.ts with the proxies whose clients take part, as in `kill:nginx,Caddy`, or `streams` for the check in
 * streams.ts. isolate.ts starts this program in its own network.
 */
import t from 'tap';
import { Client } from '../../../node/cluster.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { until } from '../../../support/until.js';
import { Prometheus } from '../../prometheus.js';
import { PROXIES, type ProxyName } from '../manual.js';
import { MeshNode, startProxy } from './deployment.js';
import { EVENTS } from './events.js';
import { LiveTraffic } from './live-traffic.js';
import { CLIENT_ADDRESS, openNetwork } from './network.js';
import { Pauses } from './pauses.js';
import { buildGrpcPrograms } from './publishers.js';
import { openIdleStreams } from './streams.js';
import { nameOf, newToken, Traffic } from './traffic.js';

const steps = process.argv.slice(2).map((step) => step.split(/[:,]/));

t.plan(1);
await t.test('Deployment of the manual', async (t) => {
  openNetwork();
  const programs = temporaryDirectory(t);
  await buildGrpcPrograms(programs);
  const nodes = await Promise.all([1, 2, 3].map((number) => MeshNode.create(t, number)));
  const prometheus = await Prometheus.start(
    t,
    nodes.map(({ api }) => api),
  );
  await Promise.all(nodes.map((node) => node.start()));
  const isWhole = () => Promise.all(nodes.map((node) => node.hasPeers(2)));
  await isWhole();
  const names = Object.keys(PROXIES) as ProxyName[];
  const proxies = await Promise.all(names.map((name, i) => startProxy(t, name, `10.0.1.${i + 1}`)));
  const streamChecks = proxies.map((proxy) => openIdleStreams(t, proxy));
  const pauses = new Pauses();

  await t.test('the nodes see the address of a client, and not the one in its headers', async (t) => {
    const headers = { 'x-forwarded-for': '192.0.2.6', forwarded: 'for=192.0.2.7' };
    for (const { name, address } of proxies) {
      const path = `/?token=${await newToken(name)}`;
      let client: Client | null = null;
      let found: { address: string } | undefined;
      await until(async () => {
        client ??= await Client.open(address, path, { headers }).catch(() => null);
        [found] = (await nodes[0].admin.call('connections.list', { user: name })).connections;
        return found !== undefined;
      });
      t.equal(found.address.split(':')[0], CLIENT_ADDRESS, name);
      client.close();
    }
  });

  for (const [step, ...selected] of steps) {
    if (step === 'streams') {
      await t.test('idle and large gRPC streams stay open', (t) => Promise.all(streamChecks.map((check) => check(t))));
      continue;
    }
    const { title, run, alert } = EVENTS[step];
    let isOver = false;
    await t.test(`${title}, behind ${selected.join(', ')}`, async (t) => {
      const used = proxies.filter(({ name }) => selected.includes(name));
      const start = async (traffic) => {
        await traffic.start(programs);
        return traffic;
      };
      const traffic = await start(new Traffic(t, nodes, used));
      const startLiveTraffic = () => start(new LiveTraffic(t, nodes, used));
      prometheus.reset();
      await prometheus.record(60);
      const victim = nodes[2];
      const added = await run({ nodes, victim, traffic, prometheus, startLiveTraffic });
      const clients = [...traffic.clients, ...(added ?? [])];
      await isWhole();
      isOver = true;
      await Promise.all([traffic.flows(), traffic.acceptsConnections()]);
      await traffic.verify();
      for (const client of clients)
        t.comment(`${nameOf(client)}: paused for ${Math.round(client.progress.longestPauseMs)} ms`);
      pauses.add(step, clients);
      if (alert === null) return t.strictSame(await prometheus.fired(), [], 'no alert fires');
      const firing = (await prometheus.alerts()).filter(({ alertname }) => alertname === alert);
      t.strictSame(
        firing.map(({ instance }) => instance),
        [victim.api],
        `${alert} names the node`,
      );
    });
    // An event that has timed out leaves its fault in place.
    if (!isOver) break;
  }
  if (process.env.PRINT_PAUSES) console.error(`\nPauses in seconds:\n\n${pauses.toMarkdown()}\n`);
});
// After a failure, clients may still be retrying.
setImmediate(() => process.exit(t.passing() ? 0 : 1));
