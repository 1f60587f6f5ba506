/**
 * Describes which parameters of a method can be combined, as metadata for the OpenAPI description. It validates nothing. The rules
 * use `if`, which code generators ignore. They would turn `oneOf` into a union, and OpenAPI Generator creates types for `not`.
 */

/** A JSON Schema that matches the parameters of a call. */
type Condition = object;

export const present = (name: string): Condition => ({ required: [name], properties: { [name]: {} } });

/** Matches if the parameter is neither omitted nor null. */
export const given = (name: string): Condition => ({
  required: [name],
  properties: { [name]: { not: { type: 'null' } } },
});

/** Matches if a filter is given and not empty. */
export const filled = (name: string): Condition => ({
  required: [name],
  properties: { [name]: { type: 'string', minLength: 1 } },
});

export const equals = (name: string, value: unknown): Condition => ({
  required: [name],
  properties: { [name]: { const: value } },
});

const any = (conditions: Condition[]): Condition => (conditions.length === 1 ? conditions[0] : { anyOf: conditions });

export const all = (...conditions: Condition[]): Condition => ({ allOf: conditions });
export const none = (...conditions: Condition[]): Condition => ({ not: any(conditions) });
export const notExactlyOne = (...conditions: Condition[]): Condition => ({ not: { oneOf: conditions } });

/** Returns the keywords that make a schema refuse a value which matches any of the conditions. */
// biome-ignore lint/suspicious/noThenProperty: `then` is a keyword of JSON Schema.
export const refusing = (...conditions: Condition[]) => ({ if: any(conditions), then: { not: {} } });
