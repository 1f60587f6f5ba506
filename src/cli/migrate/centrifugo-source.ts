/** Reads a Centrifugo 6 configuration for `lumesh migrate`, and records which settings were converted and which were not. */
import { parseDuration } from '../../runtime/duration.js';
import { type Message, message } from './centrifugo-messages.js';

/** Maps the dotted path of each setting to its scalar or list of scalars. */
export type Values = ReadonlyMap<string, unknown>;

export interface Namespace {
  /** The dotted path of the namespace's options, with a trailing dot. */
  readonly path: string;
  /** The namespace's channel prefix, such as "chat:". Null for channels without a namespace. */
  readonly name: string | null;
  /** The prefix of the namespace's private channels, such as "$chat:". Absent if a pattern cannot express it. */
  readonly privateName?: string;
}

/** Centrifugo also reads quoted booleans. */
const TRUE = /^(true|t|1)$/i;
export const FALSE = /^(false|f|0|)$/i;
export const FLAG =
  /[._](enabled|insecure|force_recovery|presence|join_leave|compression|auto_cache_recover|include_connection_meta|allow_\w+)$/;

/** Returns the seconds of a Go duration such as "1h30m", or undefined for any other value. Centrifugo refuses "1 day". */
export function secondsOf(value: unknown): number | undefined {
  const ms = typeof value === 'string' && /^[\d.hms]*$/.test(value) ? parseDuration(value) : undefined;
  return ms === undefined ? undefined : ms / 1000;
}

/** Returns the patterns for all channels of a namespace, including the private ones. */
export const patternsOf = ({ name, privateName }: Namespace): string[] =>
  privateName === undefined ? [`${name ?? ''}*`] : [`${name}*`, `${privateName}*`];

/** Returns the patterns of a listener option. Names without a namespace are those that lack the `boundary`. */
export function scopeOf(namespaces: readonly Namespace[], boundary: string, patterns = patternsOf): string {
  const named = namespaces.filter(({ name }) => name !== null);
  return [...(named.length < namespaces.length ? ['*', `!*${boundary}*`] : []), ...named.flatMap(patterns)].join(' ');
}

/** `peek` only reads a setting. The other methods that read one also mark it as converted. */
export class Source {
  readonly used = new Set<string>();
  readonly reasons = new Map<string, Message>();
  /** The paths with an unknown name or an invalid value. */
  readonly unknown = new Set<string>();
  readonly warnings: Message[] = [];
  /** The options of the converted listener. */
  readonly options = new Map<string, unknown>();
  /** The last item stands for the channels without a namespace. */
  readonly namespaces: readonly Namespace[];

  constructor(readonly values: Values) {
    this.namespaces = this.readNamespaces('channel', this.namespaceBoundary());
  }

  readNamespaces(section: 'channel' | 'rpc', boundary: string): Namespace[] {
    const namespaces: Namespace[] = [];
    const prefix = String(this.peek('channel.private_prefix') ?? '$');
    const isLiteral = !/^!|[\s*{}]/.test(prefix);
    for (let i = 0; this.values.has(`${section}.namespaces.${i}.name`); i++) {
      const path = `${section}.namespaces.${i}.`;
      const name = `${this.take(`${path}name`)}${boundary}`;
      namespaces.push({ path, name, privateName: isLiteral ? prefix + name : undefined });
    }
    return [...namespaces, { path: `${section}.without_namespace.`, name: null }];
  }

  namespaceBoundary(): string {
    return String(this.take('channel.namespace_boundary') ?? ':');
  }

  /** Returns the value of a listener option that selects exactly the channels of these namespaces. */
  scope(namespaces: readonly Namespace[], patterns = patternsOf): string {
    return scopeOf(namespaces, this.namespaceBoundary(), patterns);
  }

  /** Sets a listener option that is off by default to the namespaces that pass `test`, or that enable the setting `name`. */
  patternOption(name: string, test = (path: string): unknown => this.take(path + name)): void {
    const matching = this.namespaces.filter(({ path }) => test(path));
    this.option(name, matching.length === this.namespaces.length ? '*' : this.scope(matching));
  }

  /** Limits a listener option that is on by default to the namespaces that pass `test`, if one that it `affects` does not. */
  limitOption(name: string, affects: (path: string) => unknown, test: (path: string) => unknown): void {
    const matching = this.namespaces.filter(({ path }) => test(path));
    if (this.namespaces.some((namespace) => affects(namespace.path) && !matching.includes(namespace)))
      this.options.set(name, this.scope(matching) || false);
  }

  option(name: string, value: unknown): void {
    if (value) this.options.set(name, value);
  }

  drop(path: string, reason: Message): void {
    this.reasons.set(path, reason);
  }

  /** Drops a setting whose value is invalid, which makes the migration fail. */
  reject(path: string, reason: Message): void {
    this.drop(path, reason);
    this.unknown.add(path);
  }

  warn(warning: Message): void {
    if (!this.warnings.some(({ text }) => text === warning.text)) this.warnings.push(warning);
  }

  /** Reads a duration, and rejects the setting if it is invalid. */
  seconds(path: string): number | undefined {
    const text = this.take(path);
    if (text === undefined) return undefined;
    const seconds = secondsOf(text);
    if (seconds === undefined) this.reject(path, message('invalid', 'a duration such as "300s"'));
    return seconds;
  }

  oneOf(path: string, choices: readonly string[]): string | undefined {
    const value = this.take(path);
    const choice = choices.find((one) => one === value);
    if (choice !== value) this.reject(path, message('invalid', choices.join(' or ')));
    return choice;
  }

  list(path: string): string[] {
    return [this.take(path) ?? []].flat().map(String);
  }

  take(path: string): unknown {
    this.used.add(path);
    return this.peek(path);
  }

  /** Returns undefined for zero values, which Centrifugo treats as unset. */
  peek(path: string): unknown {
    const value = this.values.get(path);
    if (FLAG.test(path)) return TRUE.test(String(value)) || undefined;
    return (Array.isArray(value) && value.length === 0) || value === '0s' ? undefined : value || undefined;
  }
}
