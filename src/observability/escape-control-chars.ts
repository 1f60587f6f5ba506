/**
 * Makes untrusted text safe to print on a terminal. Characters that move the cursor, change colors or change the text
 * direction are escaped, as are line breaks. Other characters are unchanged, so that JSON can be copied.
 */

/** Control characters other than tab, and characters that reorder or hide the surrounding text. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for.
const UNSAFE_CHARACTERS = /[\u0000-\u0008\u000a-\u001f\u007f-\u009f\u2028-\u202e\u2066-\u2069\ufeff]/g;
const NAMED: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r' };

export function escapeControlChars(text: string): string {
  return text.replace(UNSAFE_CHARACTERS, (character) => NAMED[character] ?? escapeCode(character));
}

function escapeCode(character: string): string {
  const code = character.charCodeAt(0);
  return code < 256 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16)}`;
}
