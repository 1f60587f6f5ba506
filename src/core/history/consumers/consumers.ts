/**
 * Named consumers on one node. Every node sends requests to the leaders of durable channels, and a node with a data
 * directory also serves them. See docs/internals/consumers.md.
 */

import type { CoreContext } from '../../context.js';
import { CONSUMERS } from '../../features.js';
import { type ConsumerEnd, READ_ERRORS } from '../../message.js';
import { ofFeature, PeerRequest } from '../../peers/request.js';
import type { ClientParts } from '../client/parts.js';
import type { DurableGroup } from '../durable/durable-group.js';
import type { GroupOwner } from '../leader/group.js';
import { ConsumerLeader, type LeaderDeps } from './consumer-leader.js';
import { type ConsumerInfo, compareCursors, cursorOf, type InventoryPage, type ListQuery } from './inventory.js';
import { LeaderClient, notDurable } from './leader-client.js';
import {
  type ConsumerId,
  type Failure,
  failure,
  type Operation,
  type Outcome,
  type PullOptions,
  type PullOutcome,
  type Request,
} from './protocol.js';
import { Puller } from './puller.js';
import { ConsumerSubscriptions } from './subscriptions.js';

export interface ConsumerList {
  readonly ok: true;
  readonly consumers: readonly ConsumerInfo[];
  readonly next: string | null;
  /** The nodes that did not respond. The consumers of the channels that they lead are missing. */
  readonly unconfirmed: readonly string[];
}

export interface ConsumerHost extends GroupOwner, ClientParts {
  readonly durable: DurableGroup;
  readonly publishDurable: LeaderDeps['publish'];
}

const NOT_READY = failure('unavailable', READ_ERRORS.not_ready);

export class Consumers {
  readonly subscriptions: ConsumerSubscriptions;
  private readonly client: LeaderClient;
  private readonly puller: Puller;
  private current: ConsumerLeader | null = null;
  private readonly ended: PeerRequest<{ readonly holder: string; readonly why: ConsumerEnd }, null>;
  private readonly listed: PeerRequest<ListQuery, InventoryPage | null>;

  constructor(
    context: CoreContext,
    private readonly history: ConsumerHost,
  ) {
    const { durable, host } = history;
    this.client = new LeaderClient(context, history, durable, (request, respond) => {
      const { leader } = this;
      if (leader === null) respond(null);
      else leader.handle(request, respond);
    });
    this.puller = new Puller(context, this.client, () => host.phase === 'ready');
    this.subscriptions = new ConsumerSubscriptions(context, history, this.client);
    this.ended = new PeerRequest(host.rpc, ofFeature(CONSUMERS, 'ended'), ({ holder, why }, respond) => {
      this.subscriptions.end(holder, why);
      respond(null);
    });
    this.listed = new PeerRequest(host.rpc, ofFeature(CONSUMERS, 'list'), (query, respond) => {
      const { leader } = this;
      if (leader === null) respond(durable.cluster.placement === null ? null : { consumers: [], upTo: null });
      else leader.inventory.list(query, respond);
    });
    if (durable.storage !== null) durable.storage.onTick = () => this.leader?.inventory.tick();
  }

  /** The leader of the current term, or null. An older release would not replicate the consumers. */
  private get leader(): ConsumerLeader | null {
    const { durable, publishDurable } = this.history;
    const term = durable.storage?.agent.term;
    if (!term?.isActive || !term.isIncremental) this.current = null;
    else if (this.current?.term !== term)
      this.current = new ConsumerLeader(term, {
        publish: publishDurable,
        isFull: (channel) => durable.refusal(channel)?.reason === 'overloaded',
        endSubscription: (holder, why) => {
          const member = this.history.host.peers.view.members.find(({ boot }) => holder.startsWith(`${boot}.`));
          if (member !== undefined) this.ended.send(member.nodeId, { holder, why }, () => {});
        },
      });
    return this.current;
  }

  private get isServing(): boolean {
    const { phase } = this.history.host;
    return phase === 'ready' || phase === 'leaving';
  }

  /** Sends a request to the channel's leader. Calls `done` once, possibly before it returns. */
  request<Op extends Exclude<Operation, 'open' | 'pull'>>(request: Request<Op>, done: (outcome: Outcome<Op>) => void) {
    if (!this.isServing) done(NOT_READY);
    else if (request.op === 'delete') this.delete(request.id, done as (outcome: Outcome<'delete'>) => void);
    else this.client.send(request, done);
  }

  /** Identifies the consumer first, so that a repeated request does not delete one that was created meanwhile. */
  private delete(id: ConsumerId, done: (outcome: Outcome<'delete'>) => void): void {
    this.client.send<'delete'>({ op: 'delete', id, isQuery: true }, (found) => {
      if (!found.ok || found.deleted) done(found);
      else if (found.createdAt !== undefined)
        this.client.send<'delete'>({ op: 'delete', id, createdAt: found.createdAt }, done);
      else done(this.history.policies.of(id.channel)?.durable ? { ok: true, deleted: false } : notDurable(id.channel));
    });
  }

  /** Leases messages to a worker. Once `isCancelled` returns true, the pull ends soon and uses up no attempt. */
  pull(id: ConsumerId, options: PullOptions, done: (outcome: PullOutcome) => void, isCancelled = () => false): void {
    if (this.isServing) this.puller.pull(id, options, done, isCancelled);
    else done(NOT_READY);
  }

  /** Lists consumers by channel, name and user. A page can be short or empty although more pages follow. */
  list(query: ListQuery, done: (outcome: ConsumerList | Failure) => void): void {
    const { durable, policies } = this.history;
    const { channel } = query;
    const isDurable = channel === '' || policies.of(channel)?.durable;
    // Consumers outlive the durable rule of their channel.
    const mayHaveConsumers = isDurable || durable.replicasOf(channel).length > 0;
    const refusal = !this.isServing ? NOT_READY : mayHaveConsumers ? this.client.versionProblem() : notDurable(channel);
    if (refusal !== null) return done(refusal);
    const [leaderId] = channel === '' ? [] : durable.replicasOf(channel);
    const nodeIds = leaderId === undefined ? durable.cluster.view.nodeIds : [leaderId];
    const pages = new Map<string, InventoryPage | null>();
    if (nodeIds.length === 0) return done(mergePages(pages, query.limit));
    for (const nodeId of nodeIds)
      this.listed.send(nodeId, query, (page) => {
        if (pages.set(nodeId, page).size < nodeIds.length) return;
        const list = mergePages(pages, query.limit);
        done(isDurable || query.after !== '' || list.consumers.length > 0 ? list : notDurable(channel));
      });
  }

  /** Returns the backend consumers that this node reports in its metrics. */
  metered(): ConsumerInfo[] {
    return this.leader?.inventory.meteredConsumers() ?? [];
  }

  stop(): void {
    this.subscriptions.stop();
    this.client.stop();
  }
}

/** The merged page ends where the first node stopped, because that node may have more consumers after it. */
function mergePages(byNode: ReadonlyMap<string, InventoryPage | null>, limit: number): ConsumerList {
  const pages = [...byNode.values()].filter((page) => page !== null);
  const [upTo = null] = pages.flatMap((page) => page.upTo ?? []).sort(compareCursors);
  const complete = pages
    .flatMap((page) => page.consumers)
    .filter((consumer) => upTo === null || compareCursors(cursorOf(consumer), upTo) <= 0)
    .sort((a, b) => compareCursors(cursorOf(a), cursorOf(b)));
  return {
    ok: true,
    consumers: complete.slice(0, limit),
    next: complete.length > limit ? cursorOf(complete[limit - 1]) : upTo,
    unconfirmed: [...byNode.keys()].filter((nodeId) => byNode.get(nodeId) === null).sort(),
  };
}
