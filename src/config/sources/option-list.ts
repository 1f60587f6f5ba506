/**
 * Stores a list in a listener option, whose value must be a scalar. Each item ends with a NUL character, so text that
 * contains commas or looks like JSON remains a single item.
 */
const TERMINATOR = '\0';

export const joinItems = (items: readonly string[]): string => items.map((item) => item + TERMINATOR).join('');

export const splitItems = (text: string): string[] =>
  text.endsWith(TERMINATOR) ? text.slice(0, -1).split(TERMINATOR) : [text];
