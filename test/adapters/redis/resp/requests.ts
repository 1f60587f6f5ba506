/** The limits and the encoder of the requests in the tests of the RESP parser. */
export const BOUNDS = { maxArguments: 1000, maxBulk: 10_000, maxRequest: 20_000 };

export function request(...words: readonly (string | Buffer)[]): Buffer {
  const pieces: Buffer[] = [Buffer.from(`*${words.length}\r\n`)];
  for (const word of words)
    pieces.push(Buffer.from(`$${Buffer.byteLength(word)}\r\n`), Buffer.from(word), Buffer.from('\r\n'));
  return Buffer.concat(pieces);
}
