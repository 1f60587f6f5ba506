/** The body of a request: in one piece, or read over. */
import type { HttpRequest, HttpResponse } from 'uWebSockets.js';
import { InboundBudget, type InboundSource, PIECE_BYTES } from '../../flow-control/inbound-budget.js';

/** So much is read of what nobody wants: who still sends, and finds the connection closed, never reads the answer. */
const MAX_UNWANTED_BYTES = 67_108_864;
/**
 * A body in more pieces than this is no client's where they are smaller than that on average: one read brings tens of thousands, each
 * takes a microsecond and a hundred bytes, and nothing else has its turn meanwhile.
 */
const FEW_PIECES = 1000;
const LEAST_PIECE_BYTES = 256;

/** `done` gets null when the body was larger than `maxBytes`, and is not called where the client goes before its end. */
export function readBody(
  res: HttpResponse,
  req: HttpRequest,
  maxBytes: number,
  done: (body: Buffer | null) => void,
  unfinished = new InboundBudget(),
): void {
  // Of an empty one the library tells nothing where the head came in two pieces.
  if (req.getHeader('transfer-encoding') === '' && !(Number(req.getHeader('content-length')) > 0))
    return done(Buffer.alloc(0));
  let chunks: Buffer[] = [];
  let bytes = 0;
  let pieces = 0;
  let over = false;
  const sender: InboundSource = {
    refuseUnfinished() {
      over = true;
      chunks = [];
      res.close();
    },
  };
  res.onAborted(() => {
    over = true;
    unfinished.forget(sender);
  });
  res.onData((chunk, isLast) => {
    if (over) return;
    bytes += chunk.byteLength;
    if (++pieces > FEW_PIECES && bytes < pieces * LEAST_PIECE_BYTES) return void res.close();
    over = isLast || bytes > maxBytes + MAX_UNWANTED_BYTES;
    // A copy, because it is lent.
    if (bytes <= maxBytes) chunks.push(Buffer.from(new Uint8Array(chunk)));
    else chunks = [];
    unfinished.keeps(sender, over || chunks.length === 0 ? 0 : bytes + chunks.length * PIECE_BYTES);
    if (over) done(bytes > maxBytes ? null : chunks.length === 1 ? chunks[0] : Buffer.concat(chunks));
  });
}
