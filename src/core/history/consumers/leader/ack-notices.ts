/**
 * Tells shared subscriptions that their consumer's position has advanced. The record lists the nodes that have asked for
 * these notices, so a new leader continues to send them. A node is removed when it responds that it has no such subscription.
 */

import type { CoreContext } from '../../../context.js';
import type { Position } from '../../../message/message.js';
import { recordDrop } from '../../../monitoring/drop-reasons.js';
import { hash128 } from '../../../peers/hash128.js';
import { PeerRequest } from '../../../peers/request.js';
import type { HistoryHost } from '../../ports.js';
import type { ConsumerId } from '../protocol.js';
import type { ConsumerRecord } from '../record.js';

/** A node that is not a member may only be cut off, so a record keeps up to this many of them. */
const MAX_ABSENT = 8;
/** Release 0.7.0 stored this value in a record instead of a list of more than eight nodes. */
const ALL_NODES = -1;
const BATCH_MS = 10;
const MAX_BATCH = 1000;
const RETRY_MS = 1000;
const MAX_RETRIES = 300;
const MAX_QUEUED = 65_536;

type Notice = readonly [holder: string, position: Position, consumerHash: number];
/** The holders for which a node wants no more notices. */
type Unwanted = readonly string[];

/** Identifies a consumer to a node whose subscribe has not yet learned the holder. A collision only costs a notice. */
export const consumerHashOf = ({ channel, name, user }: ConsumerId): number => hash128(`${channel} ${name}/${user}`).a;

export interface Advance {
  readonly id: ConsumerId;
  readonly position: Position;
  /** Changes and saves the consumer's record at once, unless its holder or its leader's term has changed. */
  edit(change: (record: ConsumerRecord) => void): void;
}

export class AckNotices {
  private readonly request: PeerRequest<readonly Notice[], Unwanted>;
  /** The latest unconfirmed position of each holder, by the instance ID of the node that must receive it. */
  private readonly queues = new Map<number, Map<string, Advance>>();
  private queued = 0;
  /** The holders of the request that each node has not answered yet. A subscribe removes its own, because it outdates the response. */
  private readonly removable = new Map<number, Set<string>>();

  /** `received` returns false if this node has no subscription for the notice, and is not opening one. */
  constructor(
    private readonly context: CoreContext,
    private readonly host: HistoryHost,
    received: (...notice: Notice) => boolean,
  ) {
    this.request = new PeerRequest(host.rpc, { op: 'ack-notices.advanced' }, (notices, respond) =>
      respond(notices.filter((notice) => !received(...notice)).map(([holder]) => holder)),
    );
  }

  /** Adds a node to the record. Returns false if it was already listed. */
  watch(record: ConsumerRecord, boot: number): boolean {
    const { watchers = [], holder } = record;
    this.removable.get(boot)?.delete(holder!);
    if (watchers.includes(boot)) return false;
    const listed = this.expanded(watchers).filter((one) => one !== boot);
    const forgotten = listed.filter((one) => this.nodeIdOf(one) === undefined).slice(0, -MAX_ABSENT);
    record.watchers = [...listed.filter((one) => !forgotten.includes(one)), boot];
    return true;
  }

  private unwatch(record: ConsumerRecord, boot: number): void {
    record.watchers = this.expanded(record.watchers ?? []).filter((one) => one !== boot);
  }

  private expanded(watchers: readonly number[]): readonly number[] {
    return watchers.includes(ALL_NODES) ? this.host.peers.view.members.map(({ boot }) => boot) : watchers;
  }

  /** Call it once the position is synced. */
  send(watchers: readonly number[], holder: string, advance: Advance): void {
    for (const boot of this.expanded(watchers)) {
      const queue = this.queues.get(boot) ?? this.startQueue(boot);
      // The notices for nodes that are gone must leave room for the others.
      const isMember = this.nodeIdOf(boot) !== undefined;
      if (queue.has(holder)) queue.set(holder, advance);
      else if (this.queued < (isMember ? MAX_QUEUED : MAX_QUEUED / 2)) {
        queue.set(holder, advance);
        this.queued++;
      } else if (isMember) recordDrop(this.context, 'ack_notices_full', {});
    }
  }

  private startQueue(boot: number): Map<string, Advance> {
    const queue = new Map<string, Advance>();
    this.queues.set(boot, queue);
    this.context.clock.after(BATCH_MS, () => this.flush(boot, queue, 0));
    return queue;
  }

  private flush(boot: number, queue: Map<string, Advance>, retries: number): void {
    if (queue.size === 0 || retries > MAX_RETRIES || this.host.phase === 'left') {
      this.queued -= queue.size;
      return void this.queues.delete(boot);
    }
    const { clock } = this.context;
    const retry = (): void => void clock.after(RETRY_MS, () => this.flush(boot, queue, retries + 1));
    const nodeId = this.nodeIdOf(boot);
    if (nodeId === undefined) return retry();
    const batch: [string, Advance][] = [];
    for (const entry of queue) if (batch.push(entry) === MAX_BATCH) break;
    const removable = new Set(batch.map(([holder]) => holder));
    this.removable.set(boot, removable);
    const notices = batch.map(([holder, { position, id }]): Notice => [holder, position, consumerHashOf(id)]);
    this.request.send(nodeId, notices, (response) => {
      this.removable.delete(boot);
      if (!response) return retry();
      const unwanted = new Set(response);
      for (const [holder, { edit }] of batch)
        if (unwanted.has(holder) && removable.has(holder)) edit((record) => this.unwatch(record, boot));
      for (const [holder, advance] of batch) if (queue.get(holder) === advance && queue.delete(holder)) this.queued--;
      clock.after(BATCH_MS, () => this.flush(boot, queue, 0));
    });
  }

  private nodeIdOf(boot: number): string | undefined {
    return this.host.peers.view.members.find((member) => member.boot === boot)?.nodeId;
  }
}
