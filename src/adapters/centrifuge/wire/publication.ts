/**
 * Messages and positions of the mesh as the protocol has them. Clients keep the epoch that they were told when they subscribed, while
 * offsets go on; so any epoch of the same history is taken back from them.
 */
import type { Message, RecoveryResult, Since } from '../../../core/message.js';
import type { Fields } from './frames.js';
import { fieldsOf } from './headers.js';
import { Payload } from './payload.js';

export function publicationOf({ data, binary, position, headers }: Message): Fields {
  return { data: new Payload(data, binary), offset: position?.offset, ...fieldsOf(headers) };
}

export function sinceOf({ epoch, offset }: { readonly epoch: string; readonly offset: number }): Since {
  return { epoch, offset, anyEpoch: true };
}

/** How a subscription begins, for its client; `recovering`: it asked for what it had missed. */
export function standingOf(
  history: RecoveryResult | undefined,
  recovering: boolean,
  encode: (message: Message) => Fields = publicationOf,
): Fields {
  const position = history?.position ?? null;
  if (position === null) return recovering ? { was_recovering: true } : {};
  // Before what it missed: each of those moves it, as far as the client takes them.
  const missed = history?.replay[0]?.position;
  return {
    recoverable: true,
    positioned: true,
    epoch: position.epoch,
    offset: missed === undefined ? position.offset : missed.offset - 1,
    ...(recovering ? { was_recovering: true, recovered: history?.recovered === true } : {}),
    publications: history?.replay.length ? history.replay.map(encode) : undefined,
  };
}
