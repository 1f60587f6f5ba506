/** Prepares text that a client may have chosen, such as a channel name or a close reason, for operators. */
import { retainedText } from '../../runtime/retained.js';

const MAX_LENGTH = 300;
/** Matches a JSON Web Token, or the start of one. Its header is JSON, which in Base64 begins with "eyJ". */
const TOKEN = /eyJ[\w-]{12,}(?:\.[\w-]*){0,4}/g;
const MIN_TOKEN_LENGTH = 15;

/** Ends text that has been shortened. */
export const ELLIPSIS = '…';

export const withoutTokens = (text: string): string =>
  text.length >= MIN_TOKEN_LENGTH && text.includes('eyJ') ? text.replace(TOKEN, '[token]') : text;

/** Removes tokens from the text and shortens it. */
export function safeText(text: string): string {
  const shortened = text.length > MAX_LENGTH ? text.slice(0, MAX_LENGTH) + ELLIPSIS : text;
  return retainedText(withoutTokens(shortened).toWellFormed());
}

/** Removes port 0, which means that the client's port is unknown. */
export const addressText = (remoteAddress: string): string => remoteAddress.replace(/:0$/, '');
