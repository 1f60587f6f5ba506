/**
 * Writes and reads resumable streams during a durable run, and checks them against the Streams section of
 * docs/guarantees.md. Each name is used for one stream only, so its results must form a single history.
 */

import { resumableChannelOf } from '../../../core/channels/internal-names.js';
import type { Append, Failure, Page, Write, Written } from '../../../core/history/streams/requests.js';
import type { Position } from '../../../core/message/message.js';
import { SeededRandom } from '../../world/random.js';
import type { SimNode } from '../../world/sim-node.js';
import type { WorkloadHost } from './host.js';

const WRITERS = 2;
const PAUSE_MS = 200;
/** The interval at which a waiting client checks whether its node has crashed. */
const CRASH_POLL_MS = 100;
const NO_DATA = new Uint8Array(0);
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** What the clients know about one stream. */
class StreamModel {
  /** The chunks by offset, as far as acknowledgements and reads have shown them. */
  readonly chunks = new Map<number, string>();
  readonly offsets = new Map<string, number>();
  isCreated = false;
  /** The highest offset that any result has shown. */
  tail = 0;
  closedAt: number | null = null;
  isGone = false;
  /** True once a close or delete has been sent. */
  mayBeClosed = false;
  mayBeGone: boolean;
  /** The facts that the last restore must have kept, or null. It may have removed later writes of the producer. */
  restored: Known | null = null;

  constructor(
    readonly name: string,
    readonly ttlSeconds: number | null,
  ) {
    this.mayBeGone = ttlSeconds !== null;
  }

  /**
   * Call it when a request is sent. The returned function gives the facts that its result must reflect. A gateway resends a
   * pending request to a restored cluster, which needs to have only the contents of the backup.
   */
  beginRequest(): () => Known {
    const known = { ...this };
    return () => (this.restored === known.restored ? known : this.restored!);
  }

  /** Forgets all results except the known facts. */
  rollBack({ isCreated, tail, closedAt, isGone }: Known): void {
    Object.assign(this, { isCreated, tail, closedAt, isGone, restored: { isCreated, tail, closedAt, isGone } });
    for (const [offset, chunk] of this.chunks) {
      if (offset <= tail) continue;
      this.chunks.delete(offset);
      this.offsets.delete(chunk);
    }
  }
}

/** The facts that were known when a request was sent. Its result must reflect them. */
type Known = Pick<StreamModel, 'isCreated' | 'tail' | 'closedAt' | 'isGone'>;

const NOTHING_KNOWN: Known = { isCreated: false, tail: 0, closedAt: null, isGone: false };

export class StreamWorkload {
  readonly streams: StreamModel[] = [];
  private readonly random: SeededRandom;
  private lastChunk = 0;

  constructor(private readonly sim: WorkloadHost) {
    this.random = new SeededRandom(sim.scenario.seed, 'stream workload');
  }

  /** Call it before the simulation runs. */
  begin(): void {
    for (let i = 0; i < WRITERS; i++) this.later(() => this.startStream());
    this.later(() => this.readSome());
  }

  /** Reads every stream from its start. Call it after the simulation has converged. Returns false after a violation. */
  finish(): boolean {
    const unread = new Set(this.streams.filter(({ isCreated }) => isCreated));
    const read = (stream: StreamModel): void =>
      this.read(stream, 'start', (isComplete) => (isComplete ? unread.delete(stream) : this.later(() => read(stream))));
    for (const stream of unread) read(stream);
    return this.sim.waitFor(() => (unread.size === 0 ? null : `the stream ${[...unread][0].name} cannot be read`));
  }

  /** Call it when a backup begins. The returned function forgets what clients have seen since then, for a restore. */
  checkpoint(): () => void {
    const known = this.streams.map((stream): Known => ({ ...stream }));
    return () => {
      for (const [i, stream] of this.streams.entries()) stream.rollBack(known[i] ?? NOTHING_KNOWN);
    };
  }

  private later(act: () => void, ms = this.random.exponential(PAUSE_MS)): void {
    this.sim.time.at(this.sim.time.now + ms, null, act);
  }

  /** Sends a request through any node. `done` receives null if there is none, or if it ends first. */
  private send<Result>(
    ask: (node: SimNode, respond: (result: Result) => void) => void,
    done: (result: Result | null) => void,
  ) {
    const { cluster, workload, time } = this.sim;
    const nodes = cluster.nodes.filter((node) => node.mesh.phase === 'ready' && workload.isInCluster(node));
    if (nodes.length === 0) return done(null);
    const node = this.random.pick(nodes);
    let isOver = false;
    const respond = (result: Result | null): void => {
      if (!isOver) done(result);
      isOver = true;
    };
    const poll = (): void => {
      if (!node.alive) respond(null);
      else if (!isOver) this.later(poll, CRASH_POLL_MS);
    };
    time.at(time.now, node, () => ask(node, respond));
    poll();
  }

  private fail({ name, mayBeGone }: StreamModel, invariant: string, text: string): void {
    const { rosters } = this.sim.cluster;
    const channel = resumableChannelOf(name);
    if (mayBeGone && rosters.revivable.has(channel)) return;
    if (!rosters.mayRestartEmpty(channel) && !rosters.uncopied.has(channel))
      this.sim.report(invariant, `${name}: ${text}`, channel);
  }

  // ── writers ──

  private startStream(): void {
    if (this.sim.workload.isStopped) return;
    const stream = new StreamModel(`s${this.streams.length}`, this.random.chance(0.2) ? 1 : null);
    const settings = { contentType: 'text/plain', format: 'text', ttlSeconds: stream.ttlSeconds, expiresAt: null };
    this.streams.push(stream);
    // A create is not retried, because a late attempt would create the name again after a delete.
    this.write(stream, { op: 'create', settings, close: false }, '', (result) => {
      if (result?.outcome === 'unchanged') this.fail(stream, 'one request is stored once', 'its create found a stream');
      this.later(() => (result?.outcome === 'written' ? this.produce(stream, 0, this.newChunk()) : this.startStream()));
    });
  }

  private newChunk(): string {
    return `c${++this.lastChunk}`;
  }

  /** Retries the producer's write until it has a result. Plain appends, which are never retried, race with it. */
  private produce(stream: StreamModel, seq: number, chunk: string): void {
    const { random } = this;
    if (this.sim.workload.isStopped) return;
    if (stream.restored !== null) return this.startStream();
    const append: Append = { op: 'append', format: 'text', close: false, producer: null, seq: null };
    for (let i = random.below(3); i > 0; i--) this.write(stream, append, this.newChunk(), () => {});
    if (random.chance(0.06)) {
      stream.mayBeClosed = true;
      this.write(stream, { ...append, close: true }, random.chance(0.5) ? this.newChunk() : '', () => {});
    } else if (random.chance(0.02)) {
      stream.mayBeGone = true;
      this.write(stream, { op: 'delete' }, '', () => {});
    }
    this.write(stream, { ...append, producer: { id: 'p', epoch: 0, seq } }, chunk, (result) => {
      const { outcome = 'unavailable' } = result ?? {};
      if (outcome === 'producer_gap' && stream.restored === null)
        this.fail(stream, 'producers are remembered', `write ${seq} found a gap`);
      if (outcome === 'closed' || outcome === 'not_found') this.later(() => this.startStream());
      else if (outcome !== 'written' && outcome !== 'unchanged') this.later(() => this.produce(stream, seq, chunk));
      // A client also retries if it loses the response.
      else
        this.later(() =>
          random.chance(0.1) ? this.produce(stream, seq, chunk) : this.produce(stream, seq + 1, this.newChunk()),
        );
    });
  }

  private write(stream: StreamModel, action: Write, chunk: string, done: (result: Written | Failure | null) => void) {
    const required = stream.beginRequest();
    const data = chunk === '' ? NO_DATA : encoder.encode(chunk);
    this.send<Written | Failure>(
      (node, respond) => node.mesh.streams.write(stream.name, action, data, respond),
      (result) => {
        const known = required();
        if (result !== null) this.sim.cluster.count(`stream writes: ${result.outcome}`);
        if (result?.outcome === 'not_found') this.sawNothing(stream, known);
        if (result?.outcome === 'closed') this.sawEnd(stream, known, result.tail!, true);
        if (result?.outcome === 'written' && action.op === 'delete') this.sawDeletion(stream, known, result.tail);
        else if (result?.outcome === 'written' || result?.outcome === 'unchanged')
          this.sawEnd(stream, known, result.tail, result.closed);
        if (result?.outcome === 'written' && chunk !== '') this.sawChunk(stream, result.tail.offset, chunk);
        done(result);
      },
    );
  }

  // ── readers ──

  private readSome(): void {
    if (this.sim.workload.isStopped) return;
    const recent = this.streams.slice(-2 * WRITERS);
    if (recent.length > 0) this.read(this.random.pick(recent), 'start', () => {});
    this.later(() => this.readSome());
  }

  private read(stream: StreamModel, from: Position | 'start', done: (isComplete: boolean) => void): void {
    const required = stream.beginRequest();
    this.send<Page | Failure>(
      (node, respond) => node.mesh.streams.read(stream.name, from, respond),
      (result) => {
        const known = required();
        if (result?.outcome === 'not_found') this.sawNothing(stream, known);
        if (result?.outcome === 'gone' && !stream.mayBeGone)
          this.fail(stream, 'data never changes', 'its start is gone');
        if (result?.outcome === 'gone')
          return done(this.sim.cluster.rosters.uncopied.has(resumableChannelOf(stream.name)));
        if (result?.outcome !== 'page') return done(result?.outcome === 'not_found');
        for (const [i, chunk] of result.chunks.entries())
          this.sawChunk(stream, result.from.offset + 1 + i, decoder.decode(chunk));
        if (!result.isAtEnd) return this.read(stream, result.next, done);
        this.sawEnd(stream, known, result.next, result.closed);
        done(true);
      },
    );
  }

  // ── checks ──

  private sawChunk(stream: StreamModel, offset: number, chunk: string): void {
    const { chunks, offsets, closedAt } = stream;
    if ((chunks.get(offset) ?? chunk) !== chunk)
      this.fail(stream, 'data never changes', `offset ${offset} had ${chunks.get(offset)} and has ${chunk}`);
    if ((offsets.get(chunk) ?? offset) !== offset)
      this.fail(stream, 'one request is stored once', `${chunk} is at ${offsets.get(chunk)} and ${offset}`);
    if (offset > (closedAt ?? offset)) this.fail(stream, 'closed streams stay closed', `${chunk} follows the close`);
    chunks.set(offset, chunk);
    offsets.set(chunk, offset);
  }

  private sawEnd(stream: StreamModel, known: Known, { offset }: Position, closed: boolean): void {
    if (known.isGone) this.fail(stream, 'deleted and expired streams stay gone', 'it exists again');
    if (offset < known.tail) this.fail(stream, 'results are current', `it ends at ${offset}, before ${known.tail}`);
    if (known.closedAt !== null && (!closed || offset !== known.closedAt))
      this.fail(stream, 'closed streams stay closed', `it was closed at ${known.closedAt}`);
    if (closed && (!stream.mayBeClosed || offset < stream.tail))
      this.fail(stream, 'closed streams stay closed', `it cannot be closed at ${offset}`);
    stream.isCreated = true;
    stream.tail = Math.max(stream.tail, offset);
    if (closed) stream.closedAt = offset;
  }

  private sawDeletion(stream: StreamModel, known: Known, { offset }: Position): void {
    if (known.isGone) this.fail(stream, 'deleted and expired streams stay gone', 'it was deleted again');
    if (offset <= stream.tail)
      this.fail(stream, 'results are current', `it was deleted at ${offset}, but its data reached ${stream.tail}`);
    stream.isCreated = true;
    stream.isGone = true;
  }

  private sawNothing(stream: StreamModel, known: Known): void {
    if (!known.isCreated) return;
    if (!stream.mayBeGone) this.fail(stream, 'acknowledged writes are kept', 'it does not exist');
    stream.isGone = true;
  }
}
