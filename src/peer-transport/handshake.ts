/**
 * How two nodes prove to each other that they know the cluster's secret, without sending it: each answers a random challenge
 * of the other with an HMAC over everything said before. The dialer proves first, and the listener says nothing of itself before:
 * a stranger who dials learns neither who is here nor anything to guess secrets with. docs/peers.md shows the exchange.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { type Keys, MAX_KEYS } from './key-derivation.js';

/** Version of the handshake itself; the mesh's own protocol is agreed on in HELLO. */
export const HANDSHAKE_VERSION = 2;
const NONCE_BYTES = 32;
/** Longest node id and cluster name that is taken from a stranger. */
const MAX_NAME = 255;

export const newNonce = (): Buffer => randomBytes(NONCE_BYTES);

/** Everything both sides know once the challenge has been sent. */
export interface Transcript {
  readonly cluster: string;
  readonly dialer: string;
  /** Empty until the dialer has proved: it is not told before. */
  readonly listener: string;
  readonly dialerNonce: Uint8Array;
  readonly listenerNonce: Uint8Array;
  /** The listener's random number of this link. */
  readonly link: number;
}

/** The four proofs of a link, each good for one place only. */
export type ProofStep = 'dialer control' | 'listener control' | 'dialer data' | 'listener data';

export function prove(key: Uint8Array, step: ProofStep, said: Transcript): Buffer {
  const words = [
    'lumesh peer',
    HANDSHAKE_VERSION,
    step,
    said.cluster,
    said.dialer,
    said.listener,
    Buffer.from(said.dialerNonce).toString('hex'),
    Buffer.from(said.listenerNonce).toString('hex'),
    said.link,
  ];
  return createHmac('sha256', key).update(JSON.stringify(words)).digest();
}

/** Whether `proof` is right, in a time that says nothing about how wrong it is. */
export function proves(proof: Uint8Array, key: Uint8Array, step: ProofStep, said: Transcript): boolean {
  const expected = prove(key, step, said);
  return proof.length === expected.length && timingSafeEqual(proof, expected);
}

/** The key that one of the proofs shows to be known; null when none does. */
export function provenKey(
  proofs: readonly Uint8Array[],
  keys: Keys,
  step: ProofStep,
  said: Transcript,
): Uint8Array | null {
  if (proofs.length > MAX_KEYS) return null;
  return keys.find((key) => proofs.some((proof) => proves(proof, key, step, said))) ?? null;
}

/** Why somebody is refused: what it is told, and what our own log says, which may name what a stranger is not to know. */
export interface Refusal {
  readonly told: string;
  readonly logged: string;
}
export const refusal = (told: string, more = ''): Refusal => ({ told, logged: told + more });

/** Why the first words of a dialer are not acceptable; null when they are. */
export function validateGreeting(
  said: { readonly version: number; readonly cluster: string; readonly nodeId: string; readonly nonce: Uint8Array },
  cluster: string,
): Refusal | null {
  if (said.version !== HANDSHAKE_VERSION) {
    return refusal(`speaks version ${said.version} of the peer handshake, expected ${HANDSHAKE_VERSION}`);
  }
  if (said.cluster !== cluster) {
    return refusal('is of another cluster', `: ${quoted(said.cluster)}, expected ${quoted(cluster)}`);
  }
  const problem = nameProblem(said.nodeId) ?? validateNonce(said.nonce);
  return problem === null ? null : refusal(problem);
}

export function nameProblem(nodeId: string): string | null {
  return nodeId.length === 0 || nodeId.length > MAX_NAME ? 'has no usable node id' : null;
}

export function validateNonce(nonce: Uint8Array): string | null {
  return nonce.length === NONCE_BYTES ? null : `sent a nonce of ${nonce.length} bytes, expected ${NONCE_BYTES}`;
}

export const WRONG_SECRET = 'does not know the cluster secret';

/** A stranger's text for a log line: short, on one line. */
function quoted(text: string): string {
  return JSON.stringify(text.length > 64 ? `${text.slice(0, 64)}…` : text);
}
