/**
 * Sends the requests for resumable streams to their leaders, and retries them through a failover. A retried write takes
 * effect once, because the leader recognizes it by this node's instance ID and the request's ID.
 */

import type { CoreContext } from '../../../context.js';
import { STREAMS } from '../../../features.js';
import { resumableChannelOf } from '../../../internal-names.js';
import { Fifo } from '../../../util/fifo.js';
import type { HistoryHost } from '../../ports.js';
import { pack, unpack } from './codec.js';
import { NO_DATA } from './lifetime.js';
import type { Failure, Page, Read, StreamRequest, StreamResult, Write, Written } from './requests.js';
import type { Respond } from './resumable-leader.js';

/** The durable group of this node. */
export interface StreamRouting {
  leaderOf(channel: string): string | undefined;
  /** Returns why the channel is waiting, if that is known. */
  whyWaiting(channel: string): string | undefined;
  /** Serves a request if this node leads its stream. */
  serve(request: StreamRequest, data: Uint8Array, respond: Respond): void;
}

interface Pending {
  readonly request: StreamRequest;
  readonly data: Uint8Array;
  readonly deadline: number;
  readonly done: (result: StreamResult) => void;
}

const OP = `${STREAMS}.request`;
/** Writers often do not retry, so a write outlasts the detection of a failed leader. Readers do retry. */
const WRITE_TIMEOUT_MS = 20_000;
const READ_TIMEOUT_MS = 10_000;
const RETRY_MS = 25;
/** The number of reads in flight to one leader. Each response can be a large page. */
const READS_PER_LEADER = 16;

export class ResumableClient {
  /** The number of writes without a result. */
  writes = 0;
  private readonly pending = new Set<Pending>();
  private retries: Pending[] = [];
  private readonly reads = new Map<string, { active: number; readonly queue: Fifo<Pending> }>();
  private lastId = 0;
  private isTicking = false;

  constructor(
    private readonly context: CoreContext,
    private readonly host: Pick<HistoryHost, 'rpc' | 'peers' | 'phase'>,
    private readonly routing: StreamRouting,
  ) {
    host.rpc.handle(OP, (body, reply) => {
      const [request, [data]] = unpack<StreamRequest>(body);
      routing.serve(request, data, (result) => {
        const isPage = result?.outcome === 'page';
        reply(true, isPage ? pack({ ...result, chunks: [] }, result.chunks) : pack(result, []));
      });
    });
  }

  /** Takes ownership of `data`. Calls `done` once, possibly synchronously. The caller limits the number of requests. */
  write(name: string, action: Write, data: Uint8Array, done: (result: Written | Failure) => void): void {
    this.writes++;
    this.start(name, action, data, WRITE_TIMEOUT_MS, done as Pending['done']);
  }

  /** Reads one page. Calls `done` once, possibly synchronously. */
  read(name: string, from: Read['from'], done: (result: Page | Failure) => void): void {
    this.start(name, { op: 'read', from }, NO_DATA, READ_TIMEOUT_MS, done as Pending['done']);
  }

  private start(name: string, action: Write | Read, data: Uint8Array, timeoutMs: number, done: Pending['done']): void {
    const { boot, clock } = this.context;
    const request = { name, by: boot, id: ++this.lastId, action };
    const pending = { request, data, deadline: clock.now() + timeoutMs, done };
    this.pending.add(pending);
    if (this.host.phase === 'left') return this.fail(pending, 'this node has left the cluster');
    if (!this.isTicking) this.tick();
    this.route(pending);
  }

  private route(pending: Pending): void {
    const { name, action } = pending.request;
    const leaderId = this.routing.leaderOf(resumableChannelOf(name));
    if (leaderId === undefined) return void this.retries.push(pending);
    if (action.op !== 'read') return this.send(pending, leaderId, null);
    const reads = this.reads.get(leaderId) ?? { active: 0, queue: new Fifo<Pending>() };
    this.reads.set(leaderId, reads);
    if (reads.active >= READS_PER_LEADER) return void reads.queue.push(pending);
    reads.active++;
    this.send(pending, leaderId, () => {
      reads.active--;
      if (reads.queue.length > 0) this.context.clock.defer(() => this.resumeReads(reads));
    });
  }

  private resumeReads(reads: { readonly active: number; readonly queue: Fifo<Pending> }): void {
    while (reads.active < READS_PER_LEADER && reads.queue.length > 0) {
      const next = reads.queue.shift()!;
      if (this.pending.has(next)) this.route(next);
    }
  }

  private send(pending: Pending, leaderId: string, responded: (() => void) | null): void {
    const { request, data } = pending;
    const respond: Respond = (result) => {
      responded?.();
      if (result === null) this.retries.push(pending);
      else this.finish(pending, result);
    };
    if (leaderId === this.context.selfId) return this.routing.serve(request, data, respond);
    const peer = this.host.peers.find(leaderId);
    if (!peer?.supports(STREAMS)) return respond(null);
    this.host.rpc.request(peer, OP, pack(request, [data]), (outcome) =>
      respond(outcome.ok ? decode(outcome.body) : null),
    );
  }

  private finish(pending: Pending, result: StreamResult): void {
    if (!this.pending.delete(pending)) return;
    if (pending.request.action.op !== 'read') this.writes--;
    pending.done(result);
  }

  private fail(pending: Pending, problem: string): void {
    this.finish(pending, { outcome: 'unavailable', problem });
  }

  private tick(): void {
    const { clock } = this.context;
    this.isTicking = true;
    clock.after(RETRY_MS, () => {
      const now = clock.now();
      for (const pending of this.pending) {
        if (pending.deadline > now) continue;
        const why = this.routing.whyWaiting(resumableChannelOf(pending.request.name));
        this.fail(pending, why ?? "the stream's leader did not respond in time");
      }
      // The order of the IDs is the order in which a pipelining producer sent its writes.
      const retries = this.retries.sort((a, b) => a.request.id - b.request.id);
      this.retries = [];
      for (const pending of retries) if (this.pending.has(pending)) this.route(pending);
      this.isTicking = this.pending.size > 0;
      if (this.isTicking) this.tick();
    });
  }

  stop(): void {
    for (const pending of [...this.pending]) this.fail(pending, 'this node has left the cluster');
  }
}

/** Returns null for a malformed body, so that the request fails instead of the node. */
function decode(body: Uint8Array): StreamResult | null {
  try {
    const [result, chunks] = unpack<StreamResult | null>(body);
    return result?.outcome === 'page' ? { ...result, chunks } : result;
  } catch {
    return null;
  }
}
