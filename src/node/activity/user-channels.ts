/** Recognizes the channels that are named after a user, which finds a misspelled one such as `user.1001`. */
import { ELLIPSIS } from './client-text.js';

/** A shortened name may continue after its ellipsis, so that character does not end a word. */
const WORD_CHARACTER = `[\\p{L}\\p{N}${ELLIPSIS}]`;

/** Returns a function that tests whether a channel's name contains the user's ID as a word, in either case. */
export function namedAfter(user: string): (channel: string) => boolean {
  // The user of a Pusher connection has a prefix that the names of its channels lack.
  const id = user.replace(/^pusher:[^:]*:/, '');
  if (id === '') return () => false;
  const literal = id.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
  const word = new RegExp(`(?<!${WORD_CHARACTER})${literal}(?!${WORD_CHARACTER})`, 'iu');
  return (channel) => word.test(channel);
}
