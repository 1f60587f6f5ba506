/** Converts values that SQL naturally produces to the form that the API requires. */
import { itemTexts, memberTexts } from '../../core/util/raw-json.js';
import type { JsonObject } from '../format.js';
import { listOf } from './common.js';

/** The API takes these parameters as strings, but they often come from integer columns. */
const ID_FIELDS = new Set([
  'channel',
  'user',
  'sid',
  'jti',
  'value',
  'client',
  'node',
  'exclude',
  'key',
  'version',
  'versionEpoch',
  'idempotencyKey',
]);

const isNumber = (value: unknown): boolean => typeof value === 'number';
/** Works on the JSON text, because parsing would round a bigint and could turn it into another user's ID. */
const quoteInteger = (json: string): string => (/^-?\d+$/.test(json) ? `"${json}"` : json);

/** PostgreSQL's `encode` breaks base64 into lines. */
export const withoutLineBreaks = (base64: string): string => base64.replace(/[\r\n]/g, '');

/** Returns the converted text of a payload whose parsed form is `fields`, or null if it needs no conversion. */
export function convertSqlValues(payload: string, fields: JsonObject): string | null {
  let members: Map<string, string> | undefined;
  for (const name in fields) {
    const convert = converterFor(name, fields[name]);
    if (convert === null) continue;
    members ??= new Map(memberTexts(payload));
    members.set(name, convert(members.get(name)!));
  }
  if (members === undefined) return null;
  return `{${[...members].map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(',')}}`;
}

function converterFor(name: string, value: unknown): ((json: string) => string) | null {
  if (isNumber(value) && ID_FIELDS.has(name)) return quoteInteger;
  if (name === 'channels' && listOf(value).some(isNumber))
    return (json) => `[${itemTexts(json).map(quoteInteger).join(',')}]`;
  if (name === 'base64' && typeof value === 'string' && value.includes('\n'))
    return () => JSON.stringify(withoutLineBreaks(value));
  return null;
}
