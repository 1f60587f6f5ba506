import t from 'tap';
import { RETRY_KEY_PREFIX } from '../../../src/core/idempotency/automatic-key.js';
import type { KeyedCall } from '../../../src/sim/oracle/key-checker.js';
import { drawKeys } from '../../../src/sim/scenario/keys.js';
import { override } from '../../../src/sim/world/override.js';
import { intercept } from '../../sim/stages/intercept.js';
import { Stage } from '../../sim/stages/stage.js';

const CHANNEL = 'k0';

/** Three replicas. n1 publishes a key while it drains its clients, and n3 reserves the key but does not receive the commit. */
class LostCommitStage extends Stage {
  readonly commit: ReturnType<typeof intercept>;
  private readonly call: KeyedCall;
  private drained: (() => void) | null = null;

  constructor(key: string) {
    super({ nodes: 3, tuning: { profile: 'wan', replicas: 3 }, keys: drawKeys(1) });
    this.call = { channel: CHANNEL, key, attempts: [] };
    this.ready().sim.keys.checker.calls.push(this.call);
    this.subscribed(2, CHANNEL);
    const drain = (drained: () => void): void => {
      this.drained = drained;
    };
    this.sim.time.turn(this.node(0), () => this.node(0).mesh.leave(drain, () => {}));
    this.until('n1 drains its clients', () => this.drained !== null).run(1000);
    const { store } = this.node(2).mesh.components.keyReplicas;
    this.attempt(0).until('n3 has reserved the key', () => store.reserved.size > 0);
    this.commit = intercept(this, 2, 'rpcRequest');
    this.until('the commit arrives', this.commit.hasFrames).run(20);
  }

  loseCommit(): this {
    this.commit.discard();
    return this;
  }

  /** Stops the periodic check of n1, so that only events advance its shutdown. */
  withoutPeriodicCheck(): this {
    override(this.node(0).mesh.components.lifecycle, 'watch', () => () => {});
    return this;
  }

  attempt(index: number): this {
    const { key, attempts } = this.call;
    const node = this.node(index);
    this.sim.time.turn(node, () => attempts.push(this.sim.workload.publish(node, CHANNEL, key)));
    return this;
  }

  finishDrain(): this {
    this.sim.time.turn(this.node(0), this.drained);
    return this.run(100);
  }

  /** Makes the commit fail. n1 and n3 cannot reconnect until `heal` is called. */
  disconnect(): this {
    this.sim.cluster.reset(this.site(0), this.site(2));
    return this.hold(0, 2).run(50);
  }

  get hasPublisherLeft(): boolean {
    return this.node(0).mesh.phase === 'left';
  }

  get deliveries(): number {
    return this.call.attempts.flatMap(({ got }) => got).length;
  }
}

for (const [kind, key] of [
  ["an application's key", 'own'],
  ['a retry key', `${RETRY_KEY_PREFIX}own`],
])
  for (const [when, act] of [
    ['before', (stage: LostCommitStage) => stage.disconnect().finishDrain()],
    ['after', (stage: LostCommitStage) => stage.finishDrain().disconnect()],
  ] as const)
    t.test(`Graceful leave: the commit of ${kind} is repeated if it fails ${when} the drain ends`, async (t) => {
      const stage = act(new LostCommitStage(key).loseCommit()).heal();
      stage.until('n1 has left', () => stage.hasPublisherLeft, 1000).left(1);
      stage.attempt(2).run(500).sim.keys.checker.checkFinal();
      t.equal(stage.deliveries, 1);
      t.strictSame(stage.violations, []);
    });

t.test('Graceful leave: a replica that never confirms a commit delays the shutdown by one timeout', async (t) => {
  const stage = new LostCommitStage('own').loseCommit();
  stage.sim.cluster.crash(stage.site(2), false);
  t.notOk(stage.finishDrain().hasPublisherLeft);
  t.ok(stage.run(stage.node(0).mesh.components.tuning.leaveStepMs).hasPublisherLeft);
});

t.test('Graceful leave: the shutdown continues as soon as the last commit is confirmed', async (t) => {
  const stage = new LostCommitStage('own').withoutPeriodicCheck().finishDrain().run(300);
  t.notOk(stage.hasPublisherLeft);
  stage.commit.release();
  t.ok(stage.run(100).hasPublisherLeft);
});

t.test('Graceful leave: the shutdown continues as soon as a repeated commit is confirmed', async (t) => {
  const stage = new LostCommitStage('own').loseCommit().withoutPeriodicCheck().finishDrain();
  const { keyReplicas } = stage.node(0).mesh.components;
  stage.until('the repeated commit is confirmed', () => keyReplicas.isConfirmed);
  t.ok(stage.run(100).hasPublisherLeft);
});
