/** Parses RESP2 with redis-parser, as real clients do. */
import { createRequire } from 'node:module';

const Parser = createRequire(import.meta.url)('redis-parser') as new (options: {
  returnReply(reply: unknown): void;
  returnError(error: Error): void;
  returnFatalError(error: Error): void;
  returnBuffers: boolean;
}) => { execute(bytes: Buffer): void };

/** Returns all replies in the chunks, with strings as bytes and errors as Error objects. Stops at invalid RESP. */
export function parseReplies(pieces: readonly Buffer[]): unknown[] {
  const replies: unknown[] = [];
  const keep = (reply: unknown): void => void replies.push(reply);
  const parser = new Parser({ returnReply: keep, returnError: keep, returnFatalError: keep, returnBuffers: true });
  try {
    for (const piece of pieces) parser.execute(piece);
  } catch (error) {
    // redis-parser throws if an array length is too large to allocate.
    keep(error);
  }
  return replies;
}
