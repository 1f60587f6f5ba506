/** Compares the settings that should be the same on all nodes, and reports each difference in the log and in a gauge. */
import { createHash } from 'node:crypto';
import type { Config } from '../../config/schema.js';
import type { MeshCluster } from '../../core/mesh/mesh-cluster.js';
import { jsonCodec, NO_BODY, type PeerRequest } from '../../core/peers/request.js';
import type { Cancel, Clock, Log } from '../../core/ports.js';

/** Values by the name of their setting. A node omits the settings that it does not use. */
type Values = Readonly<Record<string, unknown>>;

const CHECK_MS = 5000;
/** A reload changes settings without changing the view, so the members are also asked at this interval. */
const REFRESH_MS = 60_000;
const MAX_NAMED_MEMBERS = 5;

const VALUES = jsonCodec((value) => (typeof value === 'object' && value !== null ? (value as Values) : undefined));

const hashOf = (value: unknown): string =>
  `a value with the hash ${createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 8)}`;

function valuesOf({
  cluster,
  clients,
  streams,
  consumers,
  occupancy,
  servers,
  storage,
  channelGroups,
}: Config): Values {
  const { maxPerChannel, maxClientsPerChannel, maxPerUserAndChannel, maxPerUser } = consumers;
  const apps = servers.flatMap((server) => server.apps);
  return {
    'cluster.maxFrameBytes': cluster.maxFrameBytes,
    'clients.revocations.ttlSeconds': clients.revocations.ttlSeconds,
    'occupancy.channels': hashOf(occupancy.channels.toSorted()),
    channelGroups: hashOf(channelGroups.toSorted()),
    ...(streams.defaultTtlSeconds !== undefined && { 'streams.defaultTtlSeconds': streams.defaultTtlSeconds }),
    // Only the leaders of durable channels apply these limits.
    ...(storage.directory && {
      'streams.maxStreamBytes': streams.maxStreamBytes,
      'consumers.maxPerChannel': maxPerChannel,
      'consumers.maxClientsPerChannel': maxClientsPerChannel,
      'consumers.maxPerUserAndChannel': maxPerUserAndChannel,
      'consumers.maxPerUser': maxPerUser,
    }),
    // Secrets are left out, because a hash in the log would allow guessing them.
    ...(apps.length > 0 && {
      'servers.apps': hashOf(
        [...new Set(apps.map((app) => `${app.id} ${app.key} ${app.channelPrefix} ${app.cacheTtlSeconds}`))].sort(),
      ),
    }),
  };
}

export class SharedSettings {
  private readonly request: PeerRequest<null, Values>;
  private others: ReadonlyMap<string, Values | null> = new Map();
  /** The settings whose difference has been logged. */
  private logged = new Set<string>();
  private askedDigest = '';
  private askedAt = 0;
  private cancel: Cancel;

  constructor(
    private readonly config: Config,
    private readonly cluster: MeshCluster,
    private readonly clock: Clock,
    private readonly log: Log,
  ) {
    const type = { op: 'shared-settings.read', request: NO_BODY, response: VALUES };
    this.request = cluster.defineRequest(type, (_, respond) => respond(valuesOf(config)));
    this.cancel = clock.after(CHECK_MS, () => this.check());
  }

  stop(): void {
    this.cancel();
  }

  /** Returns 1 for each setting that differs, and 0 for the others. */
  gauge(): Map<string, number> {
    return new Map([...this.compare()].map(([setting, problem]) => [setting, Number(problem !== null)]));
  }

  private check(): void {
    const { cluster } = this;
    this.cancel = this.clock.after(CHECK_MS, () => this.check());
    if (!cluster.isViewAcked()) return;
    if (cluster.digest() === this.askedDigest && this.clock.now() - this.askedAt < REFRESH_MS) return;
    this.askedDigest = cluster.digest();
    this.askedAt = this.clock.now();
    this.request.sendToAll(null, (responses) => {
      this.others = new Map([...responses].filter(([nodeId]) => nodeId !== cluster.self().nodeId));
      this.logNewDifferences();
    });
  }

  private logNewDifferences(): void {
    const differing = [...this.compare()].filter(([, problem]) => problem !== null);
    for (const [setting, problem] of differing)
      if (!this.logged.has(setting))
        this.log.warn(`${setting} is ${problem}; use the same value on all nodes`, {
          event: 'settings_differ',
          setting,
        });
    this.logged = new Set(differing.map(([setting]) => setting));
  }

  /** Returns a description of the difference, or null, for each setting. */
  private compare(): Map<string, string | null> {
    const problems = new Map<string, string | null>();
    for (const [setting, own] of Object.entries(valuesOf(this.config))) {
      const others = [...this.others].map(([nodeId, values]) => [nodeId, values?.[setting] ?? own] as const);
      problems.set(setting, describeDifference(own, others));
    }
    const { members, inUse } = this.cluster.ringSettings();
    for (const name of ['replicateAllUpTo', 'replicas'] as const) {
      const others = [...members].map(([nodeId, shape]) => [nodeId, shape[name]] as const);
      const problem = describeDifference(this.config.cluster.ring[name], others);
      problems.set(`cluster.ring.${name}`, problem && `${problem}, and the cluster uses ${inUse[name]}`);
    }
    return problems;
  }
}

function describeDifference(
  own: unknown,
  others: readonly (readonly [nodeId: string, value: unknown])[],
): string | null {
  const differing = others.filter(([, value]) => value !== own).slice(0, MAX_NAMED_MEMBERS);
  if (differing.length === 0) return null;
  return `${own} on this node but ${differing.map(([nodeId, value]) => `${value} on ${nodeId}`).join(', ')}`;
}
