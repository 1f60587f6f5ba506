/**
 * Limits the duration, bytes and number of unauthenticated connections to the peer port. When all slots are in use, the
 * address with the most connections loses one. A flood from one address therefore cannot lock out peers at other
 * addresses, and a peer at the same address competes only with very recent connections.
 */
import { isIPv6, type Socket } from 'node:net';
import { recordDrop } from '../core/drop-reasons.js';
import type { Log, Meter } from '../core/ports.js';
import type { LinkLimits } from './options.js';

/** About ten times the size of a handshake, including TLS. */
const OPENING_BYTES = 65_536;
const LOOK_MS = 100;

interface Opening {
  readonly socket: Socket;
  readonly remote: string;
  readonly place: string;
  readonly watch: NodeJS.Timeout;
}

export class HandshakeLimiter {
  /** Pending connections by remote "ip:port", oldest first. */
  private readonly openings = new Map<string, Opening>();

  constructor(
    private readonly limits: LinkLimits,
    readonly log: Log,
    readonly meter: Meter,
  ) {}

  arrived(socket: Socket, remote: string): void {
    // An earlier connection from the same ip:port is closed, even if its close event has not fired yet.
    this.left(remote);
    const watch = this.watch(socket, remote);
    this.openings.set(remote, { socket, remote, place: placeOf(socket.remoteAddress ?? ''), watch });
    if (this.openings.size > this.limits.maxOpening) this.makeRoom(remote);
  }

  /** Stops tracking a connection that has authenticated or closed. */
  left(remote: string): void {
    clearInterval(this.openings.get(remote)?.watch);
    this.openings.delete(remote);
  }

  close(): void {
    for (const remote of [...this.openings.keys()]) this.left(remote);
  }

  /**
   * Closes one connection of the address that has the most: the oldest that has sent nothing, or else the oldest. The
   * newest connection is spared.
   */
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
    const why = `too many pending handshakes (limit ${this.limits.maxOpening}); ${fullest.length - 1} others are from the same address`;
    this.log.warn('peer refused', { event: 'limit', reason: 'peer_openings', remote: going.remote, why });
    this.left(going.remote);
    going.socket.destroy();
  }

  /** Enforces the time and byte limits. gRPC would otherwise buffer a whole message from an unauthenticated client. */
  private watch(socket: Socket, remote: string): NodeJS.Timeout {
    const { openMs } = this.limits;
    const until = performance.now() + openMs;
    const look = () => {
      let why: string | null = null;
      if (socket.bytesRead > OPENING_BYTES) why = `sent ${socket.bytesRead} bytes without authenticating`;
      else if (performance.now() >= until) why = `not authenticated within ${openMs} ms`;
      if (why === null) return;
      recordDrop(this, 'peer_silent', { address: remote, why });
      socket.destroy();
    };
    return setInterval(look, Math.min(LOOK_MS, openMs));
  }
}

/**
 * Returns the key by which connections are grouped: an IPv4 address, or the /64 prefix of an IPv6 address, because one
 * host can own a whole /64 (RFC 4291, section 2.5.1).
 */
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
