/** Parses the filter and paging parameters of list methods. A missing or empty filter matches everything. */
import { validateChannelName } from '../core/channel-name.js';
import { validatePattern } from '../core/pattern.js';
import type { ChannelQuery, ConnectionFilter, ConnectionQuery } from './backplane.js';
import { excerpt, type Params } from './envelope.js';

/** The page size if the request sets no limit. */
export const DEFAULT_PAGE_SIZE = 100;
export const MAX_PAGE_SIZE = 1000;
const MAX_TEXT_LENGTH = 1024;

/** The parsed value, or a validation error message. */
export type Parsed<Query> = Query | string;

export function channelQuery(params: Params): Parsed<ChannelQuery> {
  const read = new ParamReader(params);
  const query = {
    prefix: read.text('prefix'),
    match: read.pattern('match'),
    after: read.text('after'),
    limit: read.limit(),
  };
  return read.problem ?? query;
}

export function limitOf(params: Params): Parsed<number> {
  const read = new ParamReader(params);
  const limit = read.limit();
  return read.problem ?? limit;
}

export function connectionQuery(params: Params): Parsed<ConnectionQuery> {
  const read = new ParamReader(params);
  const query = { ...filterOf(read), after: read.id('after'), limit: read.limit() };
  return read.problem ?? query;
}

const CLOSE_PARAMS = ['c', 'node', 'user', 'channel', 'address', 'code', 'reason'];

/**
 * Parses the filter for closing connections. A filter by node alone is rejected. So are unknown parameters, because
 * ignoring a misspelled filter would close too many connections.
 */
export function connectionFilter(params: Params): Parsed<ConnectionFilter> {
  const unknown = Object.keys(params).find((name) => !CLOSE_PARAMS.includes(name));
  if (unknown !== undefined) return `unknown parameter ${excerpt(unknown)}; expected one of ${CLOSE_PARAMS.join(', ')}`;
  const read = new ParamReader(params);
  const filter = filterOf(read);
  if (read.problem !== null) return read.problem;
  const { id, user, channel, address } = filter;
  return id + user + channel + address === '' ? 'a filter is required: c, user, channel or address' : filter;
}

function filterOf(read: ParamReader): ConnectionFilter {
  return {
    id: read.id('c'),
    node: read.text('node'),
    user: read.text('user'),
    channel: read.channel('channel'),
    address: read.pattern('address'),
  };
}

/** Reads parameters one at a time and records the first validation error. */
class ParamReader {
  problem: string | null = null;

  constructor(private readonly params: Params) {}

  text(name: string): string {
    const value = this.params[name] ?? '';
    if (typeof value === 'string' && value.length <= MAX_TEXT_LENGTH) return value;
    const actual = typeof value === 'string' ? `${value.length} characters` : excerpt(value);
    return this.fail(`${name} must be text of at most ${MAX_TEXT_LENGTH} characters, not ${actual}`);
  }

  channel(name: string): string {
    const value = this.text(name);
    return this.checked(name, value, validateChannelName);
  }

  pattern(name: string): string {
    return this.checked(name, this.text(name), validatePattern);
  }

  id(name: string): string {
    const value = this.params[name] ?? '';
    const text = typeof value === 'number' ? String(value) : value;
    if (typeof text === 'string' && /^[0-9]{0,20}$/.test(text)) return text;
    return this.fail(`${name} must be a decimal client ID, not ${excerpt(value)}`);
  }

  limit(): number {
    const value = this.params.limit ?? DEFAULT_PAGE_SIZE;
    if (Number.isInteger(value) && (value as number) >= 1 && (value as number) <= MAX_PAGE_SIZE) return value as number;
    this.fail(`limit must be an integer from 1 to ${MAX_PAGE_SIZE}, not ${excerpt(value)}`);
    return DEFAULT_PAGE_SIZE;
  }

  private checked(name: string, value: string, problem: (value: string) => string | null): string {
    const error = value === '' ? null : problem(value);
    return error === null ? value : this.fail(`${name}: ${error}`);
  }

  private fail(text: string): string {
    this.problem ??= text;
    return '';
  }
}
