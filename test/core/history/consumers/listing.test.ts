/** A list of consumers may omit one only if it says that it is incomplete. */
import t from 'tap';
import type { DurableSite } from '../../../../src/sim/durable/site.js';
import { ConsumerStage } from '../../../sim/stages/consumer-stage.js';

/** Lists the consumers on each site every millisecond, and returns the sites whose list was silently empty. */
function silentOmissions(stage: ConsumerStage, sites: readonly DurableSite[], ms: number): string[] {
  const found = new Set<string>();
  for (let elapsed = 0; elapsed < ms; elapsed++) {
    for (const site of sites)
      for (const channel of ['', stage.id.channel])
        stage.turn(site, () =>
          site.node!.mesh.consumers.list({ channel, after: '', limit: 10 }, (list) => {
            if (list.ok && list.consumers.length + list.unconfirmed.length === 0) found.add(site.nodeId);
          }),
        );
    stage.run(1);
  }
  return [...found];
}

function startGateway(stage: ConsumerStage): DurableSite {
  const [gateway] = stage.cluster.gateways;
  stage.cluster.start(gateway, stage.cluster.sites);
  stage.run(2000);
  return gateway as DurableSite;
}

function assertComplete(stage: ConsumerStage, site: DurableSite): void {
  const list = stage.result(site, (done) =>
    site.node!.mesh.consumers.list({ channel: '', after: '', limit: 10 }, done),
  );
  t.match(list, { consumers: [{ name: 'workers' }], unconfirmed: [] });
}

t.test('consumers.list: is incomplete while a returning leader lacks a new consumer', async (t) => {
  const stage = new ConsumerStage({ restartGraceMs: 60_000 });
  const sites = stage.replicas;
  stage.crash(sites[0]).run();
  stage.pull(sites[1]);
  stage.boot(sites[0]);
  t.strictSame(silentOmissions(stage, sites, 300), []);
  assertComplete(stage.settle().run(), sites[1]);
});

t.test('consumers.list: is incomplete on a gateway that has not learned of the new leader', async (t) => {
  const stage = new ConsumerStage({ restartGraceMs: 60_000 });
  const [leader] = stage.replicas;
  const gateway = startGateway(stage);
  stage.pull(leader);
  stage.crash(leader).run();
  // The gateway stays in its term, in which another node leads the channel.
  gateway.node!.mesh.components.history.durable.cluster.follow = () => {};
  stage.boot(leader).settle().run(1000);
  t.strictSame(silentOmissions(stage, [gateway], 10), []);
});

t.test('consumers.list: is incomplete on a gateway after all nodes with disks have stopped', async (t) => {
  const stage = new ConsumerStage();
  const sites = stage.replicas;
  const gateway = startGateway(stage);
  stage.pull(gateway);
  assertComplete(stage, gateway);
  stage.crash(...sites).run(60_000);
  t.strictSame(silentOmissions(stage, [gateway], 10), []);
});
