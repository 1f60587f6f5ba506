/** The options tables of the functions in test-api.lua. */
import * as z from 'zod';

const position = z.number().int().min(1).default(1);
const claims = z.record(z.string(), z.unknown()).optional();
export const TOKEN = z.strictObject({ user: z.string().optional(), claims, listener: position });
export const CONNECT = TOKEN.extend({
  node: position,
  token: z.string().optional(),
  path: z.string().startsWith('/').optional(),
  headers: z.record(z.string(), z.string()).optional(),
  protocols: z.array(z.string()).optional(),
});
export const CENTRIFUGE = CONNECT.omit({ path: true, protocols: true }).extend({
  listener: position.unwrap().optional(),
  data: z.unknown().optional(),
});
export const SSE = CONNECT.omit({ path: true, protocols: true }).extend({
  channels: z.array(z.string()).min(1),
  query: z.record(z.string(), z.string()).optional(),
});
export const SUBSCRIBE = z
  .strictObject({ token: z.string(), data: z.unknown(), map: z.boolean(), join_leave: z.boolean() })
  .partial();
export const CALL = z.strictObject({ node: position });
export const CALL_SCRIPT = CALL.extend({ user: z.string().optional(), script: z.string().optional() });
export const PUBLISH = z.strictObject({ node: position, type: z.enum(['text', 'binary']).default('text') });

/** Validates the options table of a Lua call. */
export function parseOptions<T extends z.ZodObject>(schema: T, given: unknown): z.output<T> {
  const { data, error } = schema.safeParse(given ?? {});
  if (error === undefined) return data;
  const [issue] = error.issues;
  if (issue.code === 'unrecognized_keys')
    throw new Error(`unknown option "${issue.keys[0]}"; expected one of ${Object.keys(schema.shape).join(', ')}`);
  throw new Error(
    `invalid ${issue.path.length > 0 ? `option "${issue.path.join('.')}"` : 'options'}: ${issue.message}`,
  );
}
