/** The in-memory implementation of the Links port for one process. */
import type { Frame } from '../../core/frames/index.js';
import type { Lane, LinkEnd, LinkEvents, LinkId, Links } from '../../core/ports.js';
import type { End, SimAddress, SimLink } from './link.js';
import type { Host } from './time.js';

/** The part of the network (network.ts) that an endpoint uses. */
export interface Dialing {
  connect(dialer: Endpoint, address: string): SimLink<Endpoint>;
  /** Observes each batch that arrives. */
  watch(to: Endpoint, from: Endpoint, lane: Lane, frames: readonly Frame[], sentAt: number): void;
}

/** One end of a link. */
interface OpenLink {
  readonly wire: SimLink<Endpoint>;
  /** The number of lanes whose end marker has arrived. */
  ended: number;
}

export class Endpoint implements Links, End {
  /** The links that are opening or open on this side. */
  private readonly held = new Map<LinkId, OpenLink>();
  private events: LinkEvents | null = null;

  constructor(
    private readonly network: Dialing,
    readonly place: SimAddress,
    readonly host: Host,
    readonly nodeId: string,
  ) {}

  attach(events: LinkEvents): void {
    this.events = events;
  }

  get wires(): SimLink<Endpoint>[] {
    return [...this.held.values()].map((hold) => hold.wire);
  }

  /** Returns the ID and remote address of each open link. */
  openLinks(): { readonly link: LinkId; readonly to: SimAddress }[] {
    return [...this.held]
      .filter(([, { wire }]) => wire.acceptor !== null && wire.ending === null)
      .map(([link, { wire }]) => ({ link, to: wire.across(link).place }));
  }

  dial(address: string): LinkId {
    const wire = this.network.connect(this, address);
    this.held.set(wire.dialerId, { wire, ended: 0 });
    return wire.dialerId;
  }

  send(link: LinkId, lane: Lane, frames: readonly Frame[]): boolean {
    const hold = this.held.get(link);
    if (hold === undefined || hold.wire.pipes.length === 0) return false;
    if (hold.wire.ending !== null) return true;
    return hold.wire.pipe(link, lane).send(frames);
  }

  close(link: LinkId, reason: string): void {
    const hold = this.held.get(link);
    if (hold === undefined) return;
    this.held.delete(link);
    const { wire } = hold;
    wire.given = true;
    if (wire.acceptor === null || wire.ending !== null) return;
    wire.ending = { end: 'ended', text: reason };
    wire.pipe(link, 'control').send(null);
    wire.pipe(link, 'data').send(null);
  }

  /** Handles an accepted inbound link. */
  accept(wire: SimLink<Endpoint>): void {
    this.held.set(wire.acceptorId, { wire, ended: 0 });
    this.events?.opened(wire.acceptorId, null, wire.dialer.nodeId);
  }

  /** Handles a successful dial. */
  opened(wire: SimLink<Endpoint>): void {
    if (this.held.has(wire.dialerId)) this.events?.opened(wire.dialerId, wire.address, wire.acceptor!.nodeId);
  }

  /** Handles a failed dial or a link that the network or the peer closed. */
  lost(link: LinkId, end: LinkEnd, text: string): void {
    if (this.held.delete(link)) this.events?.closed(link, end, text);
  }

  received(link: LinkId, lane: Lane, frames: readonly Frame[], sentAt: number): void {
    const hold = this.held.get(link);
    if (hold === undefined) return;
    this.network.watch(this, hold.wire.across(link), lane, frames, sentAt);
    this.events?.received(link, lane, frames);
  }

  drained(link: LinkId, lane: Lane): void {
    const hold = this.held.get(link);
    if (hold !== undefined && hold.wire.ending === null) this.events?.drained(link, lane);
  }

  /** Handles the end marker of one lane. The link closes when both lanes have ended. */
  laneEnded(link: LinkId): void {
    const hold = this.held.get(link);
    if (hold === undefined || ++hold.ended < 2) return;
    this.lost(link, hold.wire.ending!.end, hold.wire.ending!.text);
  }
}
