/** The phrases that past and live events of a trace share. */
import type { Disconnect, ObservedClient } from '../../core/clients/client-observer.js';
import { addressText } from './client-text.js';

/** The `reason` and `text` of an event. */
export interface Explanation {
  readonly reason: string;
  readonly text: string;
}

interface ClientDetails {
  readonly protocol: string;
  readonly address: string;
  readonly clientName: string;
}

/** Begins the text of a refused call that appears in every trace, because its channel is unknown. */
export const POSSIBLY_UNRELATED = 'possibly unrelated (channel not recorded): ';

export const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

export function duration(ms: number): string {
  const seconds = Math.max(0, ms) / 1000;
  if (seconds < 120) return `${seconds.toFixed(1)} s`;
  return seconds < 7200 ? `${(seconds / 60).toFixed(1)} min` : `${(seconds / 3600).toFixed(1)} h`;
}

export const detailsOf = ({ adapter, transport, remoteAddress }: ObservedClient): ClientDetails => ({
  protocol: adapter === null ? transport : `${adapter.protocol} over ${transport}`,
  address: remoteAddress,
  clientName: adapter?.clientName ?? '',
});

export const describeClient = ({ protocol, address, clientName }: ClientDetails): string =>
  `${protocol} from ${addressText(address)}${clientName === '' ? '' : ` (${clientName})`}`;

/** The internal name of a pattern starts with a space (core/channels/pattern.ts). */
export const describeSubscriptions = (names: readonly string[]): string =>
  names.length === 0 ? 'no subscriptions' : `subscribed to ${names.map((name) => name.trimStart()).join(', ')}`;

export function describeDisconnect({ transport }: ObservedClient, { server, error, cause }: Disconnect): Explanation {
  if (server !== null) {
    const detail = `${transport === 'tcp' ? '' : server.code} ${server.reason}`.trim();
    return { reason: 'server', text: `closed by the server${detail === '' ? '' : `: ${detail}`}` };
  }
  // Only WebSocket has a close frame, which shows that the client itself has closed the connection.
  if (error === null)
    return {
      reason: 'client',
      text: transport === 'websocket' ? 'closed by the client' : 'closed by the client or a proxy',
    };
  if (cause === 'client') return { reason: 'error', text: `closed by the client: ${error}` };
  return {
    reason: 'error',
    text: `${cause === 'connection_lost' ? 'connection lost' : 'closed with an error'}: ${error}`,
  };
}
