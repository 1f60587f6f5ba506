/**
 * The in-memory network. Routes between addresses have latency and can be blocked (one-way outages, congestion,
 * partitions), and links can be reset. Like TCP, a link delivers in order and without loss until it breaks.
 */
import type { Lane, LinkId } from '../../core/ports.js';
import { type Dialing, Endpoint } from './endpoint.js';
import { type Routes, type SimAddress, SimLink } from './link.js';
import type { SeededRandom } from './random.js';
import type { Host, VirtualTime } from './time.js';

/** An address and the process that currently listens on it. */
export interface Listening extends SimAddress {
  endpoint: Endpoint | null;
}

/** The latency distribution of the network. */
export interface LatencyShape {
  readonly minMs: number;
  /** The mean of the random delay that is added to `minMs`. */
  readonly jitterMs: number;
  /** The fraction of batches that are delayed by up to `slowMs` more. */
  readonly slowShare: number;
  readonly slowMs: number;
  /** Each route multiplies its latency by a fixed factor between 1 and this value. */
  readonly spread: number;
}

const LANES: readonly Lane[] = ['control', 'data'];
const DIAL_TIMEOUT_MS = 3000;
const DIAL_RETRY_MS = 250;

export class Network implements Dialing, Routes {
  readonly places: Listening[] = [];
  /** Observes each batch that arrives. */
  watch: Dialing['watch'] = () => {};
  private readonly byAddress = new Map<string, Listening>();
  /** The addresses that are currently unreachable. */
  private readonly left = new Set<string>();
  /** The blocked lanes of each route. */
  private readonly heldWays = new Set<number>();
  /** The routes on which dials are blocked. Links that the other side opened still work. */
  private readonly walls = new Set<number>();
  /** The extra latency of slow lanes, in milliseconds. */
  private readonly slowWays = new Map<number, number>();
  /** The latency factor of each route. */
  private readonly factors = new Map<number, number>();
  private lastLink: LinkId = 0;

  constructor(
    readonly time: VirtualTime,
    private readonly random: SeededRandom,
    private readonly shape: LatencyShape,
    /** The number of in-flight batches at which a lane is full. */
    readonly laneBatches: number,
  ) {}

  place(address: string): Listening {
    let place = this.byAddress.get(address);
    if (place === undefined) {
      place = { index: this.places.length, address, endpoint: null, up: true };
      this.places.push(place);
      this.byAddress.set(address, place);
    }
    return place;
  }

  /** Adds another address for the same host. */
  alias(address: string, place: Listening): void {
    this.byAddress.set(address, place);
  }

  /** Makes the address unreachable until a process listens on it again. Its aliases keep working. */
  leave(address: string): void {
    this.left.add(address);
  }

  /** Starts listening. Resets any links that remain from a process that was lost in a host failure. */
  listen(address: string, host: Host, nodeId: string): Endpoint {
    const place = this.place(address);
    if (place.endpoint !== null) this.breakAll(place.endpoint);
    place.up = true;
    this.left.delete(address);
    place.endpoint = new Endpoint(this, place, host, nodeId);
    return place.endpoint;
  }

  /**
   * Removes the process and resets its links, as the kernel would. If `silent` is true, the host is down and sends no
   * resets.
   */
  kill(place: Listening, silent: boolean): void {
    const { endpoint } = place;
    if (endpoint === null) return;
    place.up = !silent;
    if (silent) return;
    place.endpoint = null;
    this.breakAll(endpoint);
  }

  passes(from: SimAddress, to: SimAddress, lane: Lane): boolean {
    return to.up && !this.heldWays.has(laneOfWay(from, to, lane));
  }

  /** Blocks traffic on these lanes. Each lane is a separate connection and can fail independently. */
  hold(from: SimAddress, to: SimAddress, lanes: readonly Lane[] = LANES): void {
    for (const lane of lanes) this.heldWays.add(laneOfWay(from, to, lane));
  }

  release(from: SimAddress, to: Listening): void {
    const held = LANES.filter((lane) => this.heldWays.delete(laneOfWay(from, to, lane)));
    if (!to.up) return;
    for (const wire of to.endpoint?.wires ?? []) {
      for (const pipe of wire.pipes) {
        if (held.includes(pipe.lane) && pipe.to === to.endpoint && pipe.from.place === from) pipe.release();
      }
    }
  }

  /** Adds `ms` of latency on these lanes. */
  slow(from: SimAddress, to: SimAddress, ms: number, lanes: readonly Lane[] = LANES): void {
    for (const lane of lanes) this.slowWays.set(laneOfWay(from, to, lane), ms);
  }

  /** Silently drops connection attempts from `from` to `to`, as a firewall does. */
  wall(from: SimAddress, to: SimAddress): void {
    this.walls.add(way(from, to));
  }
  unwall(from: SimAddress, to: SimAddress): void {
    this.walls.delete(way(from, to));
  }

  releaseAll(): void {
    this.left.clear();
    this.walls.clear();
    this.slowWays.clear();
    for (const from of this.places) for (const to of this.places) this.release(from, to);
  }

  latency(from: SimAddress, to: SimAddress, lane: Lane = 'control'): number {
    const shape = this.shape;
    const random = this.random;
    const slow = shape.slowShare > 0 && random.chance(shape.slowShare) ? random.between(0, shape.slowMs) : 0;
    const usual = shape.minMs + (shape.jitterMs > 0 ? random.exponential(shape.jitterMs) : 0);
    return usual * this.factor(from, to) + slow + (this.slowWays.get(laneOfWay(from, to, lane)) ?? 0);
  }

  private factor(from: SimAddress, to: SimAddress): number {
    if (this.shape.spread === 1) return 1;
    const key = way(from, to);
    let factor = this.factors.get(key);
    if (factor === undefined) {
      factor = this.random.scaled(1, this.shape.spread);
      this.factors.set(key, factor);
    }
    return factor;
  }

  /** Opens a link. The dialer is notified of success after a round trip, or of the reason for failure. */
  connect(dialer: Endpoint, address: string): SimLink<Endpoint> {
    this.lastLink += 2;
    const wire = new SimLink<Endpoint>(this.lastLink, dialer, address);
    const deadline = this.time.now + DIAL_TIMEOUT_MS;
    this.time.at(deadline, dialer.host, () => {
      if (!wire.given) this.failDial(wire);
    });
    this.attempt(wire, deadline);
    return wire;
  }

  private attempt(wire: SimLink<Endpoint>, deadline: number): void {
    const from = wire.dialer.place;
    const to = this.left.has(wire.address) ? undefined : this.byAddress.get(wire.address);
    const trip = to === undefined ? 1 : this.latency(from, to);
    this.time.at(this.time.now + trip, null, () => {
      if (wire.given || !wire.dialer.host.alive) return;
      if (to === undefined) return this.endDial(wire, 'unreachable');
      const isOpen = !this.walls.has(way(from, to));
      if (!isOpen || !LANES.every((lane) => this.passes(from, to, lane) && this.passes(to, from, lane))) {
        if (this.time.now + DIAL_RETRY_MS >= deadline) return;
        this.time.at(this.time.now + DIAL_RETRY_MS, null, () => this.attempt(wire, deadline));
      } else if (to.endpoint === null) this.endDial(wire, 'refused');
      else this.accept(wire, to.endpoint);
    });
  }

  private accept(wire: SimLink<Endpoint>, acceptor: Endpoint): void {
    const { time } = this;
    time.at(time.now, acceptor.host, () => {
      if (wire.given) return;
      wire.open(this, acceptor);
      const opened = time.now + this.latency(acceptor.place, wire.dialer.place);
      for (const pipe of wire.pipes) pipe.notBefore(opened);
      time.at(opened, wire.dialer.host, () => {
        wire.given = true;
        if (wire.ending === null) wire.dialer.opened(wire);
      });
      acceptor.accept(wire);
    });
  }

  /** Handles a dial timeout. */
  private failDial(wire: SimLink<Endpoint>): void {
    wire.given = true;
    if (wire.acceptor === null) wire.dialer.lost(wire.dialerId, 'unreachable', 'no answer');
    else this.break(wire);
  }

  private endDial(wire: SimLink<Endpoint>, end: 'refused' | 'unreachable'): void {
    wire.given = true;
    const back = end === 'refused' ? this.latency(wire.dialer.place, wire.dialer.place) : 0;
    this.time.at(this.time.now + back, wire.dialer.host, () => wire.dialer.lost(wire.dialerId, end, end));
  }

  /** Resets a link. Some in-flight batches still arrive, and each side notices the reset independently. */
  break(wire: SimLink<Endpoint>): void {
    if (wire.ending !== null || wire.acceptor === null) return;
    wire.ending = { end: 'reset', text: 'connection reset' };
    for (const pipe of wire.pipes) {
      pipe.lose(this.random.below(pipe.waiting + 1));
      pipe.send(null);
    }
  }

  private breakAll(endpoint: Endpoint): void {
    for (const wire of endpoint.wires) {
      if (wire.acceptor === null) wire.given = true;
      else this.break(wire);
    }
  }
}

function way(from: SimAddress, to: SimAddress): number {
  return from.index * 65_536 + to.index;
}

function laneOfWay(from: SimAddress, to: SimAddress, lane: Lane): number {
  return 2 * way(from, to) + LANES.indexOf(lane);
}
