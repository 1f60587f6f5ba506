/** The parameter types of admin methods, and their validation. An omitted or empty filter matches everything. */
import * as z from 'zod';
import { validateChannelName } from '../../core/channel-name.js';
import { validatePattern } from '../../core/pattern.js';
import { excerpt, type Params } from '../envelope.js';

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

export const noParams = z.object({});

export const shortText = z.string(expected(`text of at most ${MAX_TEXT_LENGTH} characters`)).max(MAX_TEXT_LENGTH);
export const channelName = shortText.check(validatedBy(validateChannelName));

const unlessEmpty = (validate: (value: string) => string | null) =>
  shortText.check(validatedBy((value: string) => (value === '' ? null : validate(value))));

export const textFilter = (description: string) => shortText.default('').describe(description);
export const patternFilter = (description: string) => unlessEmpty(validatePattern).default('').describe(description);
export const channelFilter = (description: string) =>
  unlessEmpty(validateChannelName).default('').describe(description);

const CLIENT_ID = expected('a decimal client ID');

export const clientIdFilter = (description: string) =>
  z
    .union([z.string().regex(/^[0-9]{0,20}$/, CLIENT_ID), z.int().nonnegative(CLIENT_ID)], CLIENT_ID)
    .transform(String)
    .default('')
    .describe(description);

export const integer = (min: number, max: number) =>
  z
    .int(expected(`an integer from ${min} to ${max}`))
    .min(min)
    .max(max);

export const limit = integer(1, MAX_PAGE_SIZE).default(DEFAULT_PAGE_SIZE).describe('Maximum number of items.');

/** Returns the validated parameters, or a message that names the first invalid one. */
export function parseParams<Schema extends z.ZodObject>(schema: Schema, params: Params): z.output<Schema> | string {
  const present = Object.fromEntries(Object.entries(params).filter(([, value]) => value !== null));
  const parsed = schema.safeParse(present);
  if (parsed.success) return parsed.data;
  const { issues } = parsed.error;
  const unknown = issues.find((issue) => issue.code === 'unrecognized_keys');
  if (unknown !== undefined)
    return `unknown parameter ${excerpt(unknown.keys[0])}; expected one of ${Object.keys(schema.shape).join(', ')}`;
  const [{ path, message }] = issues;
  if (path.length === 0) return message;
  return Object.hasOwn(present, path[0]) ? `${path.join('.')}: ${message}` : `${String(path[0])} is required`;
}
