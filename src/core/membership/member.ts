/**
 * Compares member records. `precedence` defines which of two records for the same node ID wins, and membership.ts
 * applies it.
 */
import type { Identity, MemberRecord } from '../frames/index.js';

/**
 * Returns a positive number if `a` overrides `b`, a negative number if `b` overrides `a`, and 0 if they are equivalent.
 * This is a total order, so any gossip order produces the same table (SWIM section 4.2, extended with generations). The
 * criteria are:
 *
 * - The higher generation wins. Only a node raises its own generation, to refute its death or to supersede an earlier
 *   process. A death is therefore final for (nodeId, boot, gen).
 * - The higher instance ID (`boot`) wins. The choice is arbitrary but equal on all nodes, and the loser raises its
 *   generation.
 * - `left` overrides `dead`, which overrides the live states.
 * - Among live records, the higher incarnation wins. At the same incarnation, `leaving` overrides `full` and `suspect`
 *   overrides `alive`, because only the member itself can revert either, with a higher incarnation.
 */
export function precedence(a: MemberRecord, b: MemberRecord): number {
  if (a.gen !== b.gen) return serialCompare(a.gen, b.gen);
  if (a.boot !== b.boot) return a.boot - b.boot;
  const end = endRank(a) - endRank(b);
  if (end !== 0) return end;
  if (!isLive(a)) return 0;
  if (a.incarnation !== b.incarnation) return serialCompare(a.incarnation, b.incarnation);
  if (a.role !== b.role) return a.role === 'leaving' ? 1 : -1;
  if (a.state !== b.state) return a.state === 'suspect' ? 1 : -1;
  return 0;
}

/**
 * Generations and incarnations wrap around like serial numbers (RFC 1982). There is no highest value, so a member can
 * refute any record.
 */
const SERIAL_MODULUS = 2 ** 52;

/** Adds `by` to a generation or incarnation, with wraparound. */
export function serialAdd(count: number, by = 1): number {
  return (count + by) % SERIAL_MODULUS;
}

/**
 * Compares two generations or incarnations. Returns a positive number if `a` is newer and a negative number if `b` is.
 */
export function serialCompare(a: number, b: number): number {
  const by = (a % SERIAL_MODULUS) - (b % SERIAL_MODULUS);
  return Math.abs(by) > SERIAL_MODULUS / 2 ? -by : by;
}

/**
 * A process starts this many generations above an earlier process with the same node ID. Refuting a death adds only 1,
 * so the earlier process cannot override its successor if it resumes after a pause.
 */
export const RESTART_GENERATION_STEP = 1000;

/**
 * Returns true if `record` declares a member dead that this node considers alive. After a partition, each side reports
 * the other side as dead. If the member has a session, the caller sends it the record instead of applying it, so that
 * the member can refute its death.
 */
export function isUnconfirmedDeath(record: MemberRecord, known: MemberRecord): boolean {
  return record.state === 'dead' && known.state === 'alive' && sameIdentity(record, known);
}

/** Returns true if the member is alive or suspect, and therefore belongs to the view. */
export function isLive(member: MemberRecord): boolean {
  return member.state === 'alive' || member.state === 'suspect';
}

export function sameIdentity(a: Identity, b: Identity): boolean {
  return a.nodeId === b.nodeId && a.boot === b.boot && a.gen === b.gen;
}

/** Compares node IDs by UTF-16 code unit, which does not depend on the locale. */
export function byNodeId(a: { readonly nodeId: string }, b: { readonly nodeId: string }): number {
  return a.nodeId < b.nodeId ? -1 : a.nodeId > b.nodeId ? 1 : 0;
}

function endRank({ state }: MemberRecord): number {
  return state === 'left' ? 2 : state === 'dead' ? 1 : 0;
}
