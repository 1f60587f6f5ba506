/** Formats the fields of parameters, results and events as Markdown lists for the API reference. */
import type { Schema } from './json-schema.js';

/** A field whose entry has at most this many words is repeated, because a link to it would be no shorter. */
const MAX_REPEATED_WORDS = 6;

const code = (value: unknown): string => `\`${value}\``;

/** Describes each field once. A later method with an identical field links to the first one. */
export class FieldLists {
  /** The link to the section that describes a field, by the field's entry. */
  private readonly describedIn = new Map<string, string>();

  /** `section` is the link to the section that will contain the list. */
  list(schema: Schema, section: string, isParameter: boolean): string {
    return this.items(schema, section, isParameter).join('\n');
  }

  private items({ properties = {}, required = [] }: Schema, section: string, isParameter: boolean): string[] {
    const lines: string[] = [];
    const repeated = new Map<string, string[]>();
    for (const [name, field] of Object.entries(properties)) {
      const entry = entryOf(name, field, required.includes(name), isParameter);
      const inner = field.anyOf?.[0] ?? field;
      const children = isParameter ? {} : (inner.items ?? inner);
      const key = entry + JSON.stringify(children.properties);
      const earlier = this.describedIn.get(key) ?? section;
      this.describedIn.set(key, earlier);
      const isRequiredParameter = isParameter && required.includes(name);
      const isShort = entry.split(' ').length <= MAX_REPEATED_WORDS && children.properties === undefined;
      if (earlier === section || isRequiredParameter || isShort)
        lines.push(`- ${entry}`, ...this.items(children, section, false).map((line) => `  ${line}`));
      else repeated.set(earlier, [...(repeated.get(earlier) ?? []), code(name)]);
    }
    return [...lines, ...[...repeated].map(([earlier, names]) => `- ${names.join(', ')}: As in ${earlier}.`)];
  }
}

/** Most parameters are optional and most result fields are not, so the entry marks the exception. */
function entryOf(name: string, field: Schema, isRequired: boolean, isParameter: boolean): string {
  const notes = [
    typeOf(field, isParameter),
    isParameter ? isRequired && 'required' : !isRequired && 'optional',
    field.default !== undefined && field.default !== '' && `default ${code(JSON.stringify(field.default))}`,
  ];
  return `${code(name)} (${notes.filter((note) => note).join(', ')}): ${field.description ?? ''}`;
}

function typeOf(schema: Schema, withRange: boolean): string {
  const { anyOf, items, minimum, maximum, type = 'any JSON' } = schema;
  if (anyOf) return [...new Set(anyOf.map((one) => typeOf(one, withRange)))].join(' or ');
  if (Array.isArray(schema.enum)) return schema.enum.map((value) => code(JSON.stringify(value))).join(', ');
  const number = (value: unknown): string => Number(value).toLocaleString('en-US');
  if (items)
    return `${typeOf(items, false)}[]${withRange && schema.maxItems ? `, up to ${number(schema.maxItems)}` : ''}`;
  const range = withRange && maximum !== undefined ? `, ${number(minimum)}–${number(maximum)}` : '';
  return [type].flat().join(' or ') + range;
}
