import { DEFAULTS } from '../../../../../src/core/mesh-options.js';
import { DurableStage } from '../../../../sim/stages/durable-stage.js';

export const exclusionsOn = ({ node }) => node.counters.get('storage_exclusions_total') ?? 0;

/** Starts nodes with disks, and a diskless one. */
export function start({ nodes = 3, profile = 'lan', idle = [] } = {}) {
  const channels = ['orders', ...idle].map((name) => ({ name, size: 1000, ttlMs: 3_600_000 }));
  const stage = new DurableStage({ nodes, channels, tuning: { ...DEFAULTS, profile }, restartGraceMs: 600_000 });
  const { sites, gateways } = stage.cluster;
  stage.cluster.start(gateways[0], sites.slice(0, nodes));
  stage.run(2000).publish(sites[0]);
  return { stage, replicas: stage.run(100).replicas, gateway: gateways[0] };
}

/** Publishes every 20 ms, and returns the longest time that a publish took, or Infinity if one failed. */
export function longestPublish(stage, site, forMs, channel = 'orders') {
  const { time } = stage.sim;
  const durations = [];
  for (let ms = 0; ms < forMs; ms += 20) {
    const startedAt = time.now;
    const done = ({ kind }) => durations.push(kind === 'accepted' ? time.now - startedAt : Number.POSITIVE_INFINITY);
    stage.turn(site, () => site.node.mesh.publish({ channel, data: new Uint8Array(4), binary: true }, {}, done));
    stage.run(20);
  }
  for (let i = 0; i < 1000 && durations.length < forMs / 20; i++) stage.run(10);
  return durations.length < forMs / 20 ? Number.POSITIVE_INFINITY : Math.round(Math.max(...durations));
}

export function pause(stage, frozen, publisher, ms) {
  stage.cluster.stall(frozen, ms);
  return longestPublish(stage, publisher, ms + 200);
}

export function subscribe(stage, site, channel = 'orders') {
  const offsets = [];
  const client = { id: channel, onMessage: ({ position }) => offsets.push(position.offset) > 0 };
  stage.turn(site, () => site.node.mesh.subscriptions.subscribe(client, channel, () => {}));
  return offsets;
}
