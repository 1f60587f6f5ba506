/** The header of `/readyz` with which a node asks, through its load balancer, whether it is cut off (node/witness). */

export const WITNESS_HEADER = 'lumesh-witness';

/**
 * Takes the request's header, or an empty string. Calls `done` once, possibly synchronously, with the headers to add to
 * the response.
 */
export type WitnessHandler = (request: string, done: (headers: Readonly<Record<string, string>>) => void) => void;

export const NO_WITNESS: WitnessHandler = (_request, done) => done({});
