/**
 * Cluster-wide PUBSUB queries, which each node answers for itself. Requests and responses are JSON. Channels are
 * identified by their escaped names, and patterns by their original bytes in base64.
 */
import { isPatternName } from '../../core/channels/pattern.js';
import type { PeerRequest } from '../../core/peers/request.js';
import { forEachBatched } from '../../runtime/for-each-batched.js';
import { bytesOf } from './channel-escaping.js';
import type { Mesh } from './deps.js';
import { Glob } from './glob.js';
import type { SubscriptionCounts } from './subscriptions.js';

/** Maximum number of channels or patterns in one node's response. */
const MAX_LISTED = 100_000;

type PubSubQuery =
  | { readonly of: 'channels' | 'shards'; readonly pattern: string | null }
  | { readonly of: 'subscribers' | 'shard_subscribers'; readonly names: readonly string[] }
  | { readonly of: 'patterns' };

type PubSubResponse =
  { readonly names: readonly string[] } | { readonly counts: readonly number[] } | { readonly error: string };

/** Receives an error message or the result. */
export type Done<T> = (error: string | null, result: T) => void;

export class PubSubQueries {
  private readonly request: PeerRequest<PubSubQuery, PubSubResponse>;

  constructor(
    private readonly mesh: Mesh,
    private readonly registry: SubscriptionCounts,
  ) {
    this.request = mesh.cluster.defineRequest({ op: 'redis' }, (query, respond) => this.handle(query, respond));
  }

  /** Lists the escaped names of channels that have a subscriber on any node and match `pattern`, if given. */
  channels(shard: boolean, pattern: Buffer | null, done: Done<readonly string[]>): void {
    const query = { of: shard ? 'shards' : 'channels', pattern: pattern?.toString('base64') ?? null } as const;
    this.queryAll(query, (error, responses) => done(error, namesOf(responses)));
  }

  /** Counts the subscribers of each channel in the cluster, excluding pattern subscribers. */
  subscribers(shard: boolean, names: readonly string[], done: Done<readonly number[]>): void {
    this.queryAll({ of: shard ? 'shard_subscribers' : 'subscribers', names }, (error, responses) => {
      const sums = names.map((_, i) =>
        responses.reduce((sum, response) => sum + ('counts' in response ? (response.counts[i] ?? 0) : 0), 0),
      );
      done(error, sums);
    });
  }

  /** Counts the unique patterns of Redis clients on all nodes. */
  patterns(done: Done<number>): void {
    this.queryAll({ of: 'patterns' }, (error, responses) => done(error, namesOf(responses).length));
  }

  /**
   * Skips unreachable nodes, whose subscribers could not receive messages either. A timeout is an error, because that
   * node may have some.
   */
  private queryAll(query: PubSubQuery, done: Done<readonly PubSubResponse[]>): void {
    this.request.sendToAll(query, (byNode, failures) => {
      const responses = [...byNode.values()].filter((response) => response !== null);
      const errors = [...failures]
        .filter(([, { reason }]) => reason !== 'unreachable' && reason !== 'no_such_node')
        .map(([nodeId, { text }]) => `${nodeId}: ${text}`);
      done(errors[0] ?? responses.find((response) => 'error' in response)?.error ?? null, responses);
    });
  }

  private handle(query: PubSubQuery, respond: (response: PubSubResponse) => void): void {
    switch (query.of) {
      case 'subscribers':
        return respond({ counts: query.names.map((name) => this.mesh.subscriptions.subscribersOf(name)) });
      case 'shard_subscribers':
        return respond({ counts: query.names.map((name) => this.registry.shards.get(name) ?? 0) });
      case 'patterns':
        return respond(
          listed(
            [...this.registry.patterns.keys()].map((pattern) => Buffer.from(pattern, 'latin1').toString('base64')),
          ),
        );
      case 'shards':
        return findMatching(this.registry.shards.keys(), query.pattern, respond);
      case 'channels':
        return findMatching(channelNames(this.mesh), query.pattern, respond);
      default:
        return respond({ error: 'PUBSUB failed: a node runs a version that does not support this query' });
    }
  }
}

function* channelNames(mesh: Mesh): Iterable<string> {
  for (const [name] of mesh.subscriptions.subscriberCounts()) if (!isPatternName(name)) yield name;
}

/**
 * Maximum number of glob steps per event-loop iteration. One name can take the pattern length times the name length.
 */
const STEPS_AT_ONCE = 1_000_000;
const LONGEST_NAME = 1024;

function findMatching(
  names: Iterable<string>,
  pattern: string | null,
  respond: (response: PubSubResponse) => void,
): void {
  const bytes = Buffer.from(pattern ?? '', 'base64');
  const glob = pattern === null ? null : new Glob(bytes);
  const atOnce = Math.ceil(STEPS_AT_ONCE / LONGEST_NAME / Math.max(1, Math.min(bytes.length, LONGEST_NAME)));
  const found: string[] = [];
  const check = (name: string): void => {
    if (glob === null || glob.matches(bytesOf(name))) found.push(name);
  };
  forEachBatched(names, check, () => respond(listed(found)), atOnce);
}

function listed(names: readonly string[]): PubSubResponse {
  if (names.length <= MAX_LISTED) return { names };
  return {
    error: `PUBSUB failed: a node has ${names.length} results, and the limit is ${MAX_LISTED}; use a narrower pattern`,
  };
}

function namesOf(responses: readonly PubSubResponse[]): string[] {
  return [...new Set(responses.flatMap((response) => ('names' in response ? response.names : [])))];
}
