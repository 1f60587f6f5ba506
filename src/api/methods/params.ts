/** The parameter types that the declarations share. An omitted or empty filter matches everything. */
import * as z from 'zod';
import { validateChannelName } from '../../core/channels/channel-name.js';
import { validatePattern } from '../../core/channels/pattern.js';
import { CHANNELS, PATTERNS, type SubscriptionKind } from '../../core/clients/subscription-kind.js';
import { excerpt } from '../json.js';

/** Maximum number of channels, patterns or publishes in one call. */
export const MAX_NAMES_PER_CALL = 1000;
const DEFAULT_PAGE_SIZE = 100;
const MAX_PAGE_SIZE = 1000;
const MAX_TEXT_LENGTH = 1024;

/** Returns the zod option that words an error as "expected …, not …". */
export const expected = (what: string) => ({
  error: ({ input }: { readonly input?: unknown }) => `expected ${what}, not ${excerpt(input)}`,
});

/** Turns a function that returns an error message, or null, into a zod check. */
export const validatedBy =
  <T>(validate: (value: T) => string | null) =>
  ({ value, issues }: z.core.ParsePayload<T>): void => {
    const message = validate(value);
    if (message !== null) issues.push({ code: 'custom', message, input: value });
  };

/** Declares a parameter that `validate` checks completely, including its type. `jsonSchema` only describes it. */
export const checked = <T>(validate: (value: unknown) => string | null, jsonSchema: z.core.GlobalMeta) =>
  z.custom<T>().check(validatedBy<T>(validate)).meta(jsonSchema);

export const noParams = z.strictObject({});

export const shortText = z.string(expected(`text of at most ${MAX_TEXT_LENGTH} characters`)).max(MAX_TEXT_LENGTH);
export const option = z.boolean(expected('true or false'));

/** The patterns exclude only ASCII characters, because generated PHP clients match them against the bytes of UTF-8. */
const NAME_CHARACTER = '[^\\x00-\\x20\\x7f]';
const NAME = { type: 'string', minLength: 1, maxLength: 1024, pattern: `^${NAME_CHARACTER}+$` };
const NAMES = { type: 'array', items: NAME, minItems: 1, maxItems: MAX_NAMES_PER_CALL };

/** The pattern of a message's position, without anchors. */
export const POSITION_PATTERN = '[0-9a-z]{1,16}-[0-9a-z]{1,16}:[0-9]{1,15}';

/** Validates a list of channels or patterns. Returns an error message, or null. */
export function validateList({ kind, problem }: SubscriptionKind, list: unknown): string | null {
  if (!Array.isArray(list)) return `${kind}s must be a list of strings`;
  if (list.length === 0) return `the list of ${kind}s must not be empty`;
  if (list.length > MAX_NAMES_PER_CALL) return `at most ${MAX_NAMES_PER_CALL} ${kind}s at once, not ${list.length}`;
  for (const text of list) {
    const wrong = problem(text);
    if (wrong !== null) return wrong;
  }
  return null;
}

export const channelName = checked<string>(validateChannelName, { ...NAME, description: 'The channel name.' });
export const channelNames = checked<string[]>((list) => validateList(CHANNELS, list), NAMES);
export const patterns = checked<string[]>((list) => validateList(PATTERNS, list), NAMES);

const unlessEmpty = (validate: (value: string) => string | null) =>
  shortText
    .check(validatedBy((value: string) => (value === '' ? null : validate(value))))
    .meta({ pattern: `^${NAME_CHARACTER}*$` });

export const textFilter = (description: string) => shortText.default('').describe(description);
export const patternFilter = (description: string) => unlessEmpty(validatePattern).default('').describe(description);
export const channelFilter = (description: string) =>
  unlessEmpty(validateChannelName).default('').describe(description);

const CLIENT_ID = {
  error: ({ input }: { readonly input?: unknown }) =>
    `expected a decimal client ID${typeof input === 'string' ? '' : ' as a string'}, not ${excerpt(input)}`,
};

export const clientId = z
  .string(CLIENT_ID)
  .regex(/^[0-9]{1,20}$/, CLIENT_ID)
  .describe('The client ID.');

export const clientIdFilter = (description: string) =>
  z
    .string(CLIENT_ID)
    .regex(/^[0-9]{0,20}$/, CLIENT_ID)
    .default('')
    .describe(description);

export const integer = (min: number, max: number) =>
  z
    .int(expected(`an integer from ${min} to ${max}`))
    .min(min)
    .max(max);

const CURSOR = expected('the nextCursor of the previous page');

export const limit = integer(1, MAX_PAGE_SIZE).default(DEFAULT_PAGE_SIZE).describe('Maximum number of items.');

/** Declares a cursor that has the given format. It is empty for the first page. */
export const cursorOf = (format: RegExp) =>
  z.string(CURSOR).regex(format, CURSOR).default('').describe('The `nextCursor` of the previous page.');

/** The parameters of a list that is sorted by name, and whose cursor is the last name of a page. */
export const pageByName = { limit, cursor: textFilter('The `nextCursor` of the previous page.') };

/** The parameters of a short list that is collected in full for each page (see `pageOf`). */
export const pageByIndex = { limit, cursor: cursorOf(/^[0-9]{0,9}$/) };

export interface Page {
  readonly limit: number;
  readonly cursor: string;
}

/** Returns how many items `pageOf` needs to fill the page and to tell whether another follows. */
export const itemsFor = ({ limit, cursor }: Page): number => Number(cursor) + limit + 1;

/** Returns the page of `items` that the parameters of `pageByIndex` select. */
export function pageOf<T>(items: readonly T[], page: Page): [items: T[], nextCursor: string | null] {
  const end = Number(page.cursor) + page.limit;
  return [items.slice(Number(page.cursor), end), end < items.length ? String(end) : null];
}
