/** The in-memory implementation of the Links port for one process. */
import type { Frame } from '../../core/frames/index.js';
import type { Lane, LinkEnd, LinkEvents, LinkId, Links } from '../../core/ports.js';
import type { LinkEndpoint, SimAddress, SimLink } from './link.js';
import type { Host } from './time.js';

/** The part of the network (network.ts) that an endpoint uses. */
export interface Connector {
  connect(dialer: Endpoint, address: string): SimLink<Endpoint>;
  /** Observes each batch that arrives. */
  watch(to: Endpoint, from: Endpoint, lane: Lane, frames: readonly Frame[], sentAt: number): void;
}

/** One end of a link. */
interface OpenLink {
  readonly simLink: SimLink<Endpoint>;
  /** The number of lanes whose end marker has arrived. */
  ended: number;
}

export class Endpoint implements Links, LinkEndpoint {
  /** The links that are opening or open on this side. */
  private readonly links = new Map<LinkId, OpenLink>();
  private events: LinkEvents | null = null;

  constructor(
    private readonly network: Connector,
    readonly place: SimAddress,
    readonly host: Host,
    readonly nodeId: string,
  ) {}

  attach(events: LinkEvents): void {
    this.events = events;
  }

  get simLinks(): SimLink<Endpoint>[] {
    return [...this.links.values()].map((entry) => entry.simLink);
  }

  /** Returns the ID and remote address of each open link. */
  openLinks(): { readonly link: LinkId; readonly to: SimAddress }[] {
    return [...this.links]
      .filter(([, { simLink }]) => simLink.acceptor !== null && simLink.ending === null)
      .map(([link, { simLink }]) => ({ link, to: simLink.across(link).place }));
  }

  dial(address: string): LinkId {
    const simLink = this.network.connect(this, address);
    this.links.set(simLink.dialerId, { simLink, ended: 0 });
    return simLink.dialerId;
  }

  send(link: LinkId, lane: Lane, frames: readonly Frame[]): boolean {
    const entry = this.links.get(link);
    if (entry === undefined || entry.simLink.pipes.length === 0) return false;
    if (entry.simLink.ending !== null) return true;
    return entry.simLink.pipe(link, lane).send(frames);
  }

  close(link: LinkId, reason: string): void {
    const entry = this.links.get(link);
    if (entry === undefined) return;
    this.links.delete(link);
    const { simLink } = entry;
    simLink.dialFinished = true;
    if (simLink.acceptor === null || simLink.ending !== null) return;
    simLink.ending = { end: 'ended', text: reason };
    simLink.pipe(link, 'control').send(null);
    simLink.pipe(link, 'data').send(null);
  }

  /** Handles an accepted inbound link. */
  accept(simLink: SimLink<Endpoint>): void {
    this.links.set(simLink.acceptorId, { simLink, ended: 0 });
    this.events?.opened(simLink.acceptorId, null, simLink.dialer.nodeId);
  }

  /** Handles a successful dial. */
  opened(simLink: SimLink<Endpoint>): void {
    if (this.links.has(simLink.dialerId))
      this.events?.opened(simLink.dialerId, simLink.address, simLink.acceptor!.nodeId);
  }

  /** Handles a failed dial or a link that the network or the peer closed. */
  lost(link: LinkId, end: LinkEnd, text: string): void {
    if (this.links.delete(link)) this.events?.closed(link, end, text);
  }

  received(link: LinkId, lane: Lane, frames: readonly Frame[], sentAt: number): void {
    const entry = this.links.get(link);
    if (entry === undefined) return;
    this.network.watch(this, entry.simLink.across(link), lane, frames, sentAt);
    this.events?.received(link, lane, frames);
  }

  drained(link: LinkId, lane: Lane): void {
    const entry = this.links.get(link);
    if (entry !== undefined && entry.simLink.ending === null) this.events?.drained(link, lane);
  }

  /** Handles the end marker of one lane. The link closes when both lanes have ended. */
  laneEnded(link: LinkId): void {
    const entry = this.links.get(link);
    if (entry === undefined || ++entry.ended < 2) return;
    this.lost(link, entry.simLink.ending!.end, entry.simLink.ending!.text);
  }
}
