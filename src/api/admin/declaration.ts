/** The form in which an admin method is declared, and the field types that the declarations share. */
import * as z from 'zod';

export interface AdminMethod {
  /** One sentence for the OpenAPI document. */
  readonly summary: string;
  /** The HTTP route. A `*` in the path is URL-decoded into the parameter `c`. */
  readonly route: `${'GET' | 'POST'} /v1/${string}`;
  readonly role: 'read' | 'write';
  /** A parameter that is null counts as omitted. Use `z.strictObject` if a misspelled parameter could do harm. */
  readonly params: z.ZodObject;
  /** Describes the result. It is not validated, because it may come from a node of another release. */
  readonly result: z.ZodType;
  /** An example body for a POST route. */
  readonly example?: Readonly<Record<string, unknown>>;
  /** With `--workers`, the primary worker handles the request, so that all workers on a port respond alike. */
  readonly onPrimary?: true;
  /** On the WebSocket API, this POST method neither waits for earlier calls nor delays later ones. */
  readonly isUnordered?: true;
}

type DeepReadonly<T> = T extends object ? { readonly [K in keyof T]: DeepReadonly<T[K]> } : T;

/** The read-only type that a schema describes. */
export type Infer<Schema extends z.ZodType> = DeepReadonly<z.output<Schema>>;

export const text = (description: string) => z.string().describe(description);
export const texts = (description: string) => z.array(z.string()).describe(description);
export const flag = (description: string) => z.boolean().describe(description);
export const number = (description: string) => z.number().describe(description);
export const count = (description: string) => z.int().nonnegative().describe(description);
export const time = (description: string) => z.string().meta({ format: 'date-time', description });

/** A count for each node, which is null for a node that did not respond. */
export const countByNode = (description: string) =>
  z.record(z.string(), z.int().nullable()).describe(`${description} Null for a node that did not respond in time.`);

export const nextPage = text('The `after` value for the next page, or null on the last page.').nullable();
export const unconfirmed = texts('Nodes that did not respond in time, or whose release lacks this method.');
export const success = z.object({ s: z.literal(true) });
