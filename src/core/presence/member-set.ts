/**
 * The members of one channel, grouped by process, with constant-time client and user counts. Two nodes compare a
 * process's members by checksum.
 */
import { bootOfClientId } from '../client-id.js';
import { hash128 } from '../peers/hash128.js';
import type { Counts, PresenceMember } from './entry-codec.js';

/** The members that are connected to one process. */
interface Part {
  readonly members: Map<string, PresenceMember>;
  sum: number;
}

const SUMS = 2 ** 48;

export const EMPTY_CHECKSUM = 0;

/** Adds a member to a checksum. The result does not depend on the order of additions and removals. */
export function addTo(sum: number, { client, user, info }: PresenceMember): number {
  return (sum + hashOf(client, user, info)) % SUMS;
}
export function takeFrom(sum: number, { client, user, info }: PresenceMember): number {
  return (sum - hashOf(client, user, info) + SUMS) % SUMS;
}

function hashOf(client: string, user: string, info: string): number {
  const { a, b } = hash128(`${client} ${user.length} ${user}${info}`);
  return a * 65_536 + (b & 0xffff);
}

export class MemberSet implements Counts {
  clients = 0;
  private readonly parts = new Map<number, Part>();
  private readonly users_ = new Map<string, number>();
  /**
   * Members that have disconnected but whose leave is delayed by the grace period. They are excluded from the
   * checksums.
   */
  readonly away = new Map<string, PresenceMember>();

  get users(): number {
    return this.users_.size;
  }

  find(client: string): PresenceMember | undefined {
    return this.parts.get(bootOfClientId(client) ?? 0)?.members.get(client);
  }

  /** Adds a member, or replaces the one of that client. */
  put(member: PresenceMember): void {
    this.remove(member.client);
    const boot = bootOfClientId(member.client) ?? 0;
    let part = this.parts.get(boot);
    if (part === undefined) {
      part = { members: new Map(), sum: EMPTY_CHECKSUM };
      this.parts.set(boot, part);
    }
    part.members.set(member.client, member);
    part.sum = addTo(part.sum, member);
    this.clients++;
    this.users_.set(member.user, (this.users_.get(member.user) ?? 0) + 1);
  }

  remove(client: string): void {
    const boot = bootOfClientId(client) ?? 0;
    const part = this.parts.get(boot);
    const member = part?.members.get(client);
    if (part === undefined || member === undefined) return;
    part.members.delete(client);
    if (!this.away.delete(client)) part.sum = takeFrom(part.sum, member);
    if (part.members.size === 0) this.parts.delete(boot);
    this.clients--;
    const left = this.users_.get(member.user)! - 1;
    if (left === 0) this.users_.delete(member.user);
    else this.users_.set(member.user, left);
  }

  /** Marks a disconnected member as away. It stays listed during the grace period. */
  retire(member: PresenceMember): void {
    if (this.away.has(member.client)) return;
    this.away.set(member.client, member);
    const part = this.parts.get(bootOfClientId(member.client) ?? 0)!;
    part.sum = takeFrom(part.sum, member);
  }

  /** Returns the instance IDs of the processes that have members. */
  boots(): number[] {
    return [...this.parts.keys()];
  }
  sumOf(boot: number): number {
    return this.parts.get(boot)?.sum ?? EMPTY_CHECKSUM;
  }
  of(boot: number): Iterable<PresenceMember> {
    return this.parts.get(boot)?.members.values() ?? [];
  }
  *all(): Iterable<PresenceMember> {
    for (const { members } of this.parts.values()) yield* members.values();
  }
}
