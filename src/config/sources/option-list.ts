/**
 * Stores a list in a listener option, whose value must be a scalar. Each item ends with a NUL character, so text that
 * contains commas or looks like JSON remains a single item.
 */
const TERMINATOR = '\0';

/** Returns true if the configuration may give the option as a list. */
export const isListOption = (name: unknown): boolean =>
  name === 'token_audience' || name === 'subscription_token_audience';

export const joinItems = (items: readonly string[]): string => items.map((item) => item + TERMINATOR).join('');

export const splitItems = (text: string): string[] =>
  text.endsWith(TERMINATOR) ? text.slice(0, -1).split(TERMINATOR) : [text];

/** Converts a value that `joinItems` has encoded back to a list. Other values are returned unchanged. */
export const writtenValue = (name: string, value: unknown): unknown =>
  isListOption(name) && typeof value === 'string' && value.endsWith(TERMINATOR) ? splitItems(value) : value;
