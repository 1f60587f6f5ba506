/**
 * Mutual challenge-response authentication with the cluster secret. Each node answers the other's random nonce with an
 * HMAC of the handshake transcript. The dialer proves first, so an unauthenticated dialer learns neither the listener's
 * ID nor anything that helps to guess the secret.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { type Keys, MAX_KEYS } from './key-derivation.js';

/** Version of the handshake. The peer protocol version is negotiated separately, in HELLO. */
export const HANDSHAKE_VERSION = 2;
const NONCE_BYTES = 32;
/** Maximum length of a node ID from an unauthenticated peer. */
const MAX_NAME = 255;

export const newNonce = (): Buffer => randomBytes(NONCE_BYTES);

/** The values that both sides know after the challenge. */
export interface Transcript {
  readonly cluster: string;
  readonly dialer: string;
  /** Empty until the dialer has authenticated. */
  readonly listener: string;
  readonly dialerNonce: Uint8Array;
  readonly listenerNonce: Uint8Array;
  /** A random link number chosen by the listener. */
  readonly link: number;
}

/** The four proofs in a handshake. Each is valid only for its own step. */
export type ProofStep = 'dialer control' | 'listener control' | 'dialer data' | 'listener data';

export function prove(key: Uint8Array, step: ProofStep, transcript: Transcript): Buffer {
  const fields = [
    'lumesh peer',
    HANDSHAKE_VERSION,
    step,
    transcript.cluster,
    transcript.dialer,
    transcript.listener,
    Buffer.from(transcript.dialerNonce).toString('hex'),
    Buffer.from(transcript.listenerNonce).toString('hex'),
    transcript.link,
  ];
  return createHmac('sha256', key).update(JSON.stringify(fields)).digest();
}

/** Verifies a proof in constant time. */
export function verifyProof(proof: Uint8Array, key: Uint8Array, step: ProofStep, transcript: Transcript): boolean {
  const expected = prove(key, step, transcript);
  return proof.length === expected.length && timingSafeEqual(proof, expected);
}

/** Returns the first key that matches one of the proofs, or null. */
export function provenKey(
  proofs: readonly Uint8Array[],
  keys: Keys,
  step: ProofStep,
  transcript: Transcript,
): Uint8Array | null {
  if (proofs.length > MAX_KEYS) return null;
  return keys.find((key) => proofs.some((proof) => verifyProof(proof, key, step, transcript))) ?? null;
}

/**
 * A rejection reason in two forms: `sent` goes to the dialer, and `logged`, which may include confidential details,
 * goes to the local log.
 */
export interface Refusal {
  readonly sent: string;
  readonly logged: string;
}
export const refusal = (sent: string, more = ''): Refusal => ({ sent, logged: sent + more });

/** Returns the reason to reject a dialer's greeting, or null if it is valid. */
export function validateGreeting(
  greeting: { readonly version: number; readonly cluster: string; readonly nodeId: string; readonly nonce: Uint8Array },
  cluster: string,
): Refusal | null {
  if (greeting.version !== HANDSHAKE_VERSION) {
    return refusal(`uses version ${greeting.version} of the peer handshake, expected ${HANDSHAKE_VERSION}`);
  }
  if (greeting.cluster !== cluster) {
    return refusal('is a member of another cluster', `: ${quoted(greeting.cluster)}, expected ${quoted(cluster)}`);
  }
  const problem = validateNodeId(greeting.nodeId) ?? validateNonce(greeting.nonce);
  return problem === null ? null : refusal(problem);
}

export function validateNodeId(nodeId: string): string | null {
  return nodeId.length === 0 || nodeId.length > MAX_NAME ? 'sent an invalid node id' : null;
}

export function validateNonce(nonce: Uint8Array): string | null {
  return nonce.length === NONCE_BYTES ? null : `sent a nonce of ${nonce.length} bytes, expected ${NONCE_BYTES}`;
}

export const WRONG_SECRET = 'does not know the cluster secret';

/** Truncates and quotes untrusted text for a log line. */
function quoted(text: string): string {
  return JSON.stringify(text.length > 64 ? `${text.slice(0, 64)}…` : text);
}
