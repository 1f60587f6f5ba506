/** Validates the parameters of a call against the method's declaration. */
import type * as z from 'zod';
import { nearest } from '../../config/errors.js';
import { MeshError } from '../../errors.js';
import { excerpt } from '../json.js';
import type { Declaration, Fields } from './declaration.js';

/** An invalid parameter. Version 1 words it again, with its own name for the field. */
export class ParameterError extends MeshError {
  constructor(
    /** The path of the parameter, such as `publishes.2.channel`. It is empty if several parameters conflict. */
    readonly field: string,
    /** The message without the name of the field. */
    readonly problem: string,
    message = field === '' ? problem : `${field}: ${problem}`,
  ) {
    super('invalid_argument', message);
  }
}

/** Returns the validated parameters with their defaults, or the error for the first invalid one. */
export function parseParams<Params extends z.ZodObject>(
  method: Pick<Declaration<Params>, 'params' | 'parseQuickly'>,
  params: Fields,
): z.output<Params> | ParameterError {
  const quick = method.parseQuickly?.(params);
  if (quick) return quick;
  const present = withoutNulls(params);
  const parsed = method.params.safeParse(present);
  if (parsed.success) return parsed.data;
  const { issues } = parsed.error;
  // A misspelled field also makes a required one missing, and the spelling is the more useful message.
  const issue = issues.find(({ code }) => code === 'unrecognized_keys') ?? issues[0];
  if (issue.code === 'unrecognized_keys') return unknownField(method.params, issue.path, issue.keys[0]);
  const field = issue.path.join('.');
  const value = issue.path.reduce<unknown>((parent, key) => (parent as Fields | null)?.[key as string], present);
  return new ParameterError(field, issue.message, value === undefined ? `${field} is required` : undefined);
}

const isPresent = (value: unknown): boolean => value !== null && value !== undefined;

/** Returns the same object if it has nothing to remove. */
export function withoutNulls(params: Fields): Fields {
  if (Object.values(params).every(isPresent)) return params;
  return Object.fromEntries(Object.entries(params).filter(([, value]) => isPresent(value)));
}

const required = (schema: z.ZodType): z.ZodType =>
  schema.type === 'optional' ? (schema as z.ZodOptional<z.ZodType>).unwrap() : schema;

function unknownField(params: z.ZodObject, path: readonly PropertyKey[], name: string): ParameterError {
  const owner = path.reduce<z.ZodType>(
    (schema, key) =>
      typeof key === 'number'
        ? (schema as z.ZodArray<z.ZodType>).element
        : required((schema as z.ZodObject).shape[key as string]),
    params,
  );
  const known = Object.keys((owner as z.ZodObject).shape);
  const shown = name.slice(0, 100);
  const meant = nearest(shown, known);
  const hint = meant
    ? `did you mean "${meant}"?`
    : known.length > 0
      ? `the fields are ${known.join(', ')}`
      : 'the method has no parameters';
  const message = `unknown field ${excerpt(name)}${path.length > 0 ? ` in ${path.join('.')}` : ''}; ${hint}`;
  return new ParameterError([...path, shown].join('.'), message, message);
}
