/**
 * Tells shared subscriptions that their consumer's position has advanced. The record lists the nodes that have asked for
 * these notices, so a new leader continues to send them.
 */

import type { CoreContext } from '../../context.js';
import { recordDrop } from '../../drop-reasons.js';
import { ACK_NOTICES } from '../../features.js';
import type { Position } from '../../message.js';
import { ofFeature, PeerRequest } from '../../peers/request.js';
import type { HistoryHost } from '../ports.js';
import type { ConsumerRecord } from './record.js';

/** A record with more nodes than this lists `ALL_NODES` instead. */
const MAX_WATCHERS = 8;
const ALL_NODES = -1;
const BATCH_MS = 10;
const MAX_BATCH = 1000;
const RETRY_MS = 1000;
const MAX_RETRIES = 300;
const MAX_QUEUED = 65_536;

type Notice = readonly [holder: string, position: Position];

export class AckNotices {
  private readonly request: PeerRequest<readonly Notice[], true>;
  /** The latest unconfirmed position of each holder, by the instance ID of the node that must receive it. */
  private readonly queues = new Map<number, Map<string, Position>>();
  private queued = 0;

  constructor(
    private readonly context: CoreContext,
    private readonly host: HistoryHost,
    received: (holder: string, position: Position) => void,
  ) {
    this.request = new PeerRequest(host.rpc, ofFeature(ACK_NOTICES, 'advanced'), (notices, respond) => {
      for (const [holder, position] of notices) received(holder, position);
      respond(true);
    });
  }

  /** Adds a node to the record. Returns false if it was already listed. */
  watch(record: ConsumerRecord, boot: number): boolean {
    const { watchers = [] } = record;
    if (watchers.includes(boot) || watchers.includes(ALL_NODES)) return false;
    // A node that is not a member may only be cut off, so it stays while there is room.
    const kept = watchers.length < MAX_WATCHERS ? watchers : watchers.filter((one) => this.nodeIdOf(one) !== undefined);
    record.watchers = kept.length < MAX_WATCHERS ? [...kept, boot] : [ALL_NODES];
    return true;
  }

  /** Call it once the position is synced. */
  send(watchers: readonly number[], holder: string, position: Position): void {
    for (const boot of watchers.includes(ALL_NODES) ? this.host.peers.view.members.map(({ boot }) => boot) : watchers) {
      const queue = this.queues.get(boot) ?? this.startQueue(boot);
      // The notices for nodes that are gone must leave room for the others.
      const isMember = this.nodeIdOf(boot) !== undefined;
      if (queue.has(holder)) queue.set(holder, position);
      else if (this.queued < (isMember ? MAX_QUEUED : MAX_QUEUED / 2)) {
        queue.set(holder, position);
        this.queued++;
      } else if (isMember) recordDrop(this.context, 'ack_notices_full', {});
    }
  }

  private startQueue(boot: number): Map<string, Position> {
    const queue = new Map<string, Position>();
    this.queues.set(boot, queue);
    this.context.clock.after(BATCH_MS, () => this.flush(boot, queue, 0));
    return queue;
  }

  private flush(boot: number, queue: Map<string, Position>, retries: number): void {
    if (queue.size === 0 || retries > MAX_RETRIES || this.host.phase === 'left') {
      this.queued -= queue.size;
      return void this.queues.delete(boot);
    }
    const { clock } = this.context;
    const retry = (): void => void clock.after(RETRY_MS, () => this.flush(boot, queue, retries + 1));
    const nodeId = this.nodeIdOf(boot);
    if (nodeId === undefined) return retry();
    const batch: Notice[] = [];
    for (const notice of queue) if (batch.push(notice) === MAX_BATCH) break;
    this.request.send(nodeId, batch, (isReceived) => {
      if (!isReceived) return retry();
      for (const [holder, position] of batch) if (queue.get(holder) === position && queue.delete(holder)) this.queued--;
      clock.after(BATCH_MS, () => this.flush(boot, queue, 0));
    });
  }

  private nodeIdOf(boot: number): string | undefined {
    return this.host.peers.view.members.find((member) => member.boot === boot)?.nodeId;
  }
}
