/**
 * Relays a session through a third node when two members cannot reach each other directly (rule 15). SessionManager
 * treats a relayed link like any other. Its frames are wrapped in relay frames, which the third node forwards without
 * storing them.
 */
import { utf8Length } from '../channels/channel-name.js';
import { DURABLE } from '../features.js';
import type { Frame, Relay, RelayEnd } from '../frames/index.js';
import type { Tuning } from '../mesh-options.js';
import type { Clock, Lane, LinkEvents, LinkId, Links } from '../ports.js';
import type { Peer } from './peer.js';
import type { PeerTable } from './peer-table.js';

/** A link to `other` through `via`. */
interface RelayedLink {
  readonly link: LinkId;
  readonly via: Peer;
  readonly other: string;
}

/** Maximum number of entries in `pairs`, which has two for each pair of nodes. Further pairs are refused. */
const MAX_PAIRS = 1024;
/** The target size of a relay frame. It must fit within `cluster.maxFrameBytes`, whose minimum is 64 KiB. */
const PIECE_BYTES = 32_768;
/** The prefix of a relayed address, which has the form `via/THIRD/OTHER`. */
const VIA = 'via/';

export function viaAddress(third: string, other: string): string {
  return `${VIA}${encodeURIComponent(third)}/${encodeURIComponent(other)}`;
}

export class RelayedLinks implements Links {
  private readonly relayed = new Map<LinkId, RelayedLink>();
  /** The pairs that this node relays for, keyed by "from>to" in both directions. */
  private readonly pairs = new Map<string, { readonly from: Peer; readonly to: Peer }>();
  /** Relayed link IDs are negative, so they never collide with direct ones. */
  private lastLink = 0;

  constructor(
    private readonly direct: Links,
    private readonly peers: PeerTable,
    private readonly clock: Clock,
    /** A relayed link is closed when the next hop's send queue reaches `queueFrames`. */
    private readonly limits: Pick<Tuning, 'queueFrames'>,
    private readonly events: LinkEvents,
  ) {}

  // Endpoint operations

  dial(address: string): LinkId {
    if (!address.startsWith(VIA)) return this.direct.dial(address);
    const [third, other] = address.slice(VIA.length).split('/').map(decodeURIComponent);
    const link = --this.lastLink;
    const via = this.peers.find(third);
    this.clock.defer(() => {
      if (!via?.session) return this.events.closed(link, 'unreachable', `not connected to ${third}`);
      if (via.session.relayedBy !== null)
        return this.events.closed(link, 'unreachable', `the connection to ${third} is also relayed`);
      // Relay frames do not name their link, so the frames of two links along one path would be mixed.
      if (this.find(via, other) !== undefined)
        return this.events.closed(link, 'unreachable', `a link through ${third} is already open`);
      this.relayed.set(link, { link, via, other });
      this.events.opened(link, address, other);
    });
    return link;
  }

  send(link: LinkId, lane: Lane, frames: readonly Frame[]): boolean {
    if (link >= 0) return this.direct.send(link, lane, frames);
    const relayedLink = this.relayed.get(link);
    if (relayedLink === undefined) return false;
    for (const piece of pieces(frames))
      this.enqueue(relayedLink.via, {
        kind: 'relay',
        from: this.peers.selfId,
        to: relayedLink.other,
        lane,
        frames: piece,
      });
    return true;
  }

  close(link: LinkId, reason: string): void {
    if (link >= 0) return this.direct.close(link, reason);
    const relayedLink = this.relayed.get(link);
    if (relayedLink === undefined) return;
    this.relayed.delete(link);
    relayedLink.via.sendQueue.sendControl({ kind: 'relayEnd', from: this.peers.selfId, to: relayedLink.other });
  }

  /** Returns the node that relays a link, or null for a direct link. */
  relayOf(link: LinkId): string | null {
    return this.relayed.get(link)?.via.nodeId ?? null;
  }

  // Incoming relay frames

  onRelay(peer: Peer, frame: Relay): void {
    // The decoder skips frame types from newer versions, so the list can be empty.
    if (frame.frames.length === 0) return;
    if (frame.to !== this.peers.selfId) return this.forward(peer, frame);
    let relayedLink = this.find(peer, frame.from);
    if (frame.frames[0]?.kind === 'hello') {
      if (relayedLink !== undefined) this.end(relayedLink, 'the peer reconnected through a relay node');
      relayedLink = { link: --this.lastLink, via: peer, other: frame.from };
      this.relayed.set(relayedLink.link, relayedLink);
      this.events.opened(relayedLink.link, null, frame.from);
    }
    if (relayedLink !== undefined) this.events.received(relayedLink.link, frame.lane, frame.frames);
    else peer.sendQueue.sendControl({ kind: 'relayEnd', from: this.peers.selfId, to: frame.from });
  }

  onRelayEnd(peer: Peer, { from, to }: RelayEnd): void {
    if (to === this.peers.selfId) {
      const relayedLink = this.find(peer, from);
      if (relayedLink !== undefined) this.end(relayedLink, 'the connection through the relay node was closed');
      return;
    }
    const pair = this.pairs.get(`${from}>${to}`);
    this.pairs.delete(`${from}>${to}`);
    this.pairs.delete(`${to}>${from}`);
    if (pair?.to.session) pair.to.sendQueue.sendControl({ kind: 'relayEnd', from, to });
  }

  /** Closes the links that the peer relayed, and the links that this node relayed to or from the peer. */
  sessionLost(peer: Peer): void {
    for (const relayedLink of [...this.relayed.values()])
      if (relayedLink.via === peer) this.end(relayedLink, 'lost the connection to the relay node');
    for (const [key, { from, to }] of this.pairs) {
      if (from !== peer && to !== peer) continue;
      this.pairs.delete(key);
      if (from === peer && to.session) to.sendQueue.sendControl({ kind: 'relayEnd', from: from.nodeId, to: to.nodeId });
    }
  }

  /** Forwards a frame. Only direct sessions are used, which prevents loops. */
  private forward(peer: Peer, frame: Relay): void {
    const to = this.peers.find(frame.to);
    const possible = to?.session && to.session.relayedBy === null && frame.from === peer.nodeId;
    if (!possible || (this.pairs.size >= MAX_PAIRS && !this.pairs.has(`${frame.from}>${frame.to}`))) {
      peer.sendQueue.sendControl({ kind: 'relayEnd', from: frame.to, to: frame.from });
      return;
    }
    this.pairs.set(`${frame.from}>${frame.to}`, { from: peer, to });
    this.pairs.set(`${frame.to}>${frame.from}`, { from: to, to: peer });
    this.enqueue(to, frame.lane === 'control' ? limitFeatures(frame, peer, to) : frame);
  }

  private enqueue(to: Peer, frame: Relay): void {
    if (to.sendQueue.waiting >= this.limits.queueFrames) {
      this.onRelayEnd(to, { kind: 'relayEnd', from: to.nodeId, to: frame.from });
      to.sendQueue.sendControl({ kind: 'relayEnd', from: frame.from, to: frame.to });
    } else if (frame.lane === 'control') to.sendQueue.sendControl(frame);
    else to.sendQueue.sendUnsequenced(frame);
  }

  private find(via: Peer, other: string): RelayedLink | undefined {
    for (const relayedLink of this.relayed.values())
      if (relayedLink.via === via && relayedLink.other === other) return relayedLink;
    return undefined;
  }

  private end(relayedLink: RelayedLink, reason: string): void {
    this.relayed.delete(relayedLink.link);
    this.events.closed(relayedLink.link, 'reset', reason);
  }
}

/**
 * A relay decodes and re-encodes every frame, so it can only carry features that it supports itself. This function reduces the
 * features in a relayed handshake to those that the relay has negotiated with both ends. `durable` is an exception:
 * it says that a node has a disk, and a relay needs none to carry its frames.
 */
function limitFeatures(relay: Relay, from: Peer, to: Peer): Relay {
  const isCarried = (feature: string): boolean =>
    feature === DURABLE || (from.supports(feature) && to.supports(feature));
  const frames = relay.frames.map((frame) => {
    if (frame.kind !== 'hello' && frame.kind !== 'accept') return frame;
    return { ...frame, features: frame.features.filter(isCarried) };
  });
  return { ...relay, frames };
}

/** Splits frames, in order, into groups of at most PIECE_BYTES. A larger frame forms its own group. */
function* pieces(frames: readonly Frame[]): Iterable<readonly Frame[]> {
  let piece: Frame[] = [];
  let bytes = 0;
  for (const frame of frames) {
    const size = sizeOf(frame);
    if (bytes + size > PIECE_BYTES && piece.length > 0) {
      yield piece;
      piece = [];
      bytes = 0;
    }
    piece.push(frame);
    bytes += size;
  }
  yield piece;
}

/** Estimates the encoded size of a value in bytes. */
function sizeOf(value: unknown): number {
  if (typeof value === 'string') return utf8Length(value);
  if (value instanceof Uint8Array) return value.length;
  if (typeof value !== 'object' || value === null) return 8;
  return Object.values(value).reduce<number>((sum, part) => sum + sizeOf(part), 8);
}
