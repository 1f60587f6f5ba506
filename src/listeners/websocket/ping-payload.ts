/**
 * The payload of the node's pings. A pong repeats it, which tells the node how much output the client has read. A client
 * that invents a payload affects only its own connection.
 */

export interface PingPayload {
  /** The total number of bytes that were sent before the ping. */
  readonly sentBytes: number;
  /** The receipt that a replay waits for (core/clients/replay-window.ts). */
  readonly replayReceipt?: number;
  /** The last receipt that latest-only messages have requested (latest-only/receipt-window.ts). */
  readonly latestReceipt?: number;
}

const FORMAT = /^(\d{1,16}):(\d{1,16})?:(\d{1,16})?$/;

export const encodePing = ({ sentBytes, replayReceipt, latestReceipt }: PingPayload): string =>
  `${sentBytes}:${replayReceipt ?? ''}:${latestReceipt ?? ''}`;

/** Returns null for a pong that answers none of these pings, such as a client's heartbeat. */
export function decodePong(payload: Uint8Array): PingPayload | null {
  const match = FORMAT.exec(Buffer.from(payload).toString('latin1'));
  if (match === null) return null;
  const [replayReceipt, latestReceipt] = match.slice(2).map((id) => (id === undefined ? undefined : Number(id)));
  return { sentBytes: Number(match[1]), replayReceipt, latestReceipt };
}
