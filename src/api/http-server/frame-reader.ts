/** The reader of WebSocket frames of the package ws, which its types leave out. */
import type { Writable } from 'node:stream';
import * as ws from 'ws';

/** Takes bytes; emits `message` (bytes, isBinary), `ping`, `pong` (bytes), `conclude` (code, reason) and `error` (with a `code`). */
type FrameReader = new (options: {
  readonly isServer: boolean;
  /** Bytes of a message. */
  readonly maxPayload: number;
  readonly maxFragments: number;
}) => Writable;

export const FrameReader = (ws as unknown as { readonly Receiver: FrameReader }).Receiver;
