/** Classifies the end of a client connection. */

/** The causes label `disconnects_total`, so they must not change. docs/monitoring.md describes them. */
export const DISCONNECT_CAUSES = [
  'client',
  'connection_lost',
  'idle_timeout',
  'slow_consumer',
  'token',
  'invalid_input',
  'shutdown',
  'server',
] as const;
export type DisconnectCause = (typeof DISCONNECT_CAUSES)[number];
