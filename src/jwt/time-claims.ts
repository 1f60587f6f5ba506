/** Converts time claims that a token has as strings. .NET's `Claim` writes them that way, and Centrifugo accepts them. */
import { memberTexts } from '../core/util/raw-json.js';

const TIME_CLAIMS = ['exp', 'nbf', 'iat'];
const JSON_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i;

/** Returns the number that a string contains. Any other value is returned unchanged. */
export const numericTime = (claim: unknown): unknown =>
  typeof claim === 'string' && JSON_NUMBER.test(claim) && Number.isFinite(Number(claim)) ? Number(claim) : claim;

/** Rewrites the time claims of a payload that has passed all checks. Other claims keep their text, and therefore all digits. */
export function withNumericTimes(payload: Buffer): Buffer {
  // Trimming removes a byte order mark, which jose accepts.
  const members = [...memberTexts(payload.toString().trimStart())].map(
    ([name, text]) => `${JSON.stringify(name)}:${TIME_CLAIMS.includes(name) ? numericTime(JSON.parse(text)) : text}`,
  );
  return Buffer.from(`{${members.join(',')}}`);
}
