/** How clients of Redis read RESP2: by redis-parser. */
import { createRequire } from 'node:module';

const Parser = createRequire(import.meta.url)('redis-parser') as new (options: {
  returnReply(reply: unknown): void;
  returnError(error: Error): void;
  returnFatalError(error: Error): void;
  returnBuffers: boolean;
}) => { execute(bytes: Buffer): void };

/** All that stands in these pieces, text as bytes, errors as such; it ends with the first that is no RESP. */
export function parsed(pieces: readonly Buffer[]): unknown[] {
  const replies: unknown[] = [];
  const keep = (reply: unknown): void => void replies.push(reply);
  const parser = new Parser({ returnReply: keep, returnError: keep, returnFatalError: keep, returnBuffers: true });
  try {
    for (const piece of pieces) parser.execute(piece);
  } catch (error) {
    // It makes an array of any length that it reads.
    keep(error);
  }
  return replies;
}
