/**
 * Connections to the peers' port that are not part of an open link yet. Their time, their bytes and their number are bounded, and
 * places go by address: where none is left, the address with the most gives one up. So a crowd from one address keeps no
 * peer of another one out, and in front of a peer at the same address stand only those that came within moments.
 */
import { isIPv6, type Socket } from 'node:net';
import { recordDrop } from '../core/drop-reasons.js';
import type { Log, Meter } from '../core/ports.js';
import type { LinkLimits } from './options.js';

/** A handshake takes a tenth of this, TLS included. */
const OPENING_BYTES = 65_536;
const LOOK_MS = 100;

interface Opening {
  readonly socket: Socket;
  readonly remote: string;
  readonly place: string;
  readonly watch: NodeJS.Timeout;
}

export class HandshakeLimiter {
  /** By remote address and port, oldest first. */
  private readonly openings = new Map<string, Opening>();

  constructor(
    private readonly limits: LinkLimits,
    readonly log: Log,
    readonly meter: Meter,
  ) {}

  arrived(socket: Socket, remote: string): void {
    // Who had that address before is gone, though nobody may have heard of it yet.
    this.left(remote);
    const watch = this.watch(socket, remote);
    this.openings.set(remote, { socket, remote, place: placeOf(socket.remoteAddress ?? ''), watch });
    if (this.openings.size > this.limits.maxOpening) this.makeRoom(remote);
  }

  /** It is part of an open link now, or gone. */
  left(remote: string): void {
    clearInterval(this.openings.get(remote)?.watch);
    this.openings.delete(remote);
  }

  close(): void {
    for (const remote of [...this.openings.keys()]) this.left(remote);
  }

  /** The address with the most gives up its oldest that has not said a word, else its oldest; never the one that has just come. */
  private makeRoom(newest: string): void {
    const places = new Map<string, Opening[]>();
    for (const opening of this.openings.values()) {
      const there = places.get(opening.place);
      if (there === undefined) places.set(opening.place, [opening]);
      else there.push(opening);
    }
    let fullest: readonly Opening[] = [];
    for (const there of places.values()) if (there.length > fullest.length) fullest = there;
    const others = fullest.filter(({ remote }) => remote !== newest);
    const going = others.find(({ socket }) => socket.bytesRead === 0) ?? others[0] ?? fullest[0];
    this.meter.count('drops_total', 1, 'peer_openings');
    const why = `${this.limits.maxOpening} other connections are being opened, ${fullest.length - 1} of them from its address`;
    this.log.warn('peer refused', { event: 'limit', reason: 'peer_openings', remote: going.remote, why });
    this.left(going.remote);
    going.socket.destroy();
  }

  /** gRPC would gather a whole message for a stranger before anybody looks at it, so both its time and its bytes are bounded. */
  private watch(socket: Socket, remote: string): NodeJS.Timeout {
    const { openMs } = this.limits;
    const until = performance.now() + openMs;
    const look = () => {
      let why: string | null = null;
      if (socket.bytesRead > OPENING_BYTES) why = `${socket.bytesRead} bytes without being authenticated`;
      else if (performance.now() >= until) why = `not authenticated within ${openMs} ms`;
      if (why === null) return;
      recordDrop(this, 'peer_silent', { address: remote, why });
      socket.destroy();
    };
    return setInterval(look, Math.min(LOOK_MS, openMs));
  }
}

/** Who shares places: an IPv4 address, or the /64 of an IPv6 address, all of which one host may have (RFC 4291, 2.5.1). */
export function placeOf(address: string): string {
  const mapped = /^::ffff:([0-9.]+)$/i.exec(address);
  if (mapped !== null) return mapped[1];
  if (!isIPv6(address)) return address;
  const [head, tail = ''] = address.replace(/%.*$/, '').split('::');
  const groups = (text: string) => (text === '' ? [] : text.split(':'));
  const [first, last] = [groups(head), groups(tail)];
  const zeros = address.includes('::') ? Array(Math.max(0, 8 - first.length - last.length)).fill('0') : [];
  return [...first, ...zeros, ...last].slice(0, 4).join(':');
}
