/** `lumesh channels` and `lumesh connections`: what there is in the whole mesh, a page or all of it. */

import type { ChannelList, ConnectionList, ConnectionsClosed, EventReport } from '../node/admin/reports.js';
import { escapeControlChars } from '../observability/escape-control-chars.js';
import { call } from './api-client.js';
import type { AskOptions } from './api-commands.js';
import { CommandError, EXIT } from './exit.js';
import { spell, table } from './table.js';

type Print = (text: string) => void;

export interface ListOptions extends AskOptions {
  readonly limit: number;
  readonly after?: string;
  /** Every page, one after the other. */
  readonly all?: boolean;
}

/** `pattern`: `*` stands for any run of characters; without one, names that begin so. */
export async function channels(options: ListOptions, pattern: string | undefined, print: Print): Promise<void> {
  const wanted = pattern === undefined ? {} : pattern.includes('*') ? { match: pattern } : { prefix: pattern };
  await pages<ChannelList>(options, '/v1/channels', wanted, print, ({ channels }) =>
    listOf(
      'channels',
      ['CHANNEL', 'SUBSCRIBERS', 'NODES'],
      channels.map(({ channel, subscribers, nodes }) => [channel, `${subscribers ?? '?'}`, `${nodes ?? '?'}`]),
    ),
  );
}

export interface ConnectionOptions extends ListOptions {
  readonly id?: string;
  readonly node?: string;
  /** A user, as the node knows clients; `user` is the login of this command. */
  readonly userId?: string;
  readonly channel?: string;
  readonly address?: string;
  /** Closes them instead of listing them. */
  readonly close?: boolean;
  readonly reason?: string;
}

export async function connections(options: ConnectionOptions, print: Print): Promise<void> {
  const { id, node, channel, address, close, reason } = options;
  const wanted = { c: id, node, user: options.userId, channel, address };
  if (close) {
    if ((id ?? options.userId ?? channel ?? address) === undefined)
      throw new CommandError(EXIT.usage, 'say whom to close: --id, --user-id, --channel or --address');
    // Rather a variable of a shell that is not set than the wish to close more.
    if (Object.values(wanted).includes(''))
      throw new CommandError(
        EXIT.usage,
        'one of --id, --user-id, --node, --channel and --address is empty: nobody was closed',
      );
    const answer = await call<ConnectionsClosed>(options, '/v1/connections/close', {
      ...wanted,
      reason,
    });
    if (options.json) return print(JSON.stringify(answer));
    const silent = answer.unconfirmed?.length ? `; no answer from ${answer.unconfirmed.join(', ')}` : '';
    return print(`closed ${answer.closed}${silent}`);
  }
  await pages<ConnectionList>(options, '/v1/connections', wanted, print, ({ connections }) =>
    listOf(
      'connections',
      ['ID', 'NODE', 'USER', 'ADDRESS', 'PROTOCOL', 'SINCE', 'WAITING', 'CHANNELS'],
      connections.map(({ channels = [], ...one }) => [
        one.id,
        one.node,
        one.user || '-',
        one.address ?? '?',
        one.protocol ?? '?',
        one.seconds === undefined ? '?' : spell(one.seconds),
        one.waitingBytes === undefined ? '?' : `${one.waitingBytes} B`,
        `${channels.join(' ')}${one.subscriptions > channels.length ? ` … ${one.subscriptions} in all` : ''}`,
      ]),
    ),
  );
}

const listOf = (what: string, head: readonly string[], rows: readonly (readonly string[])[]): string =>
  rows.length === 0 ? `No ${what}.` : table(head, rows);

/** For a shell: people copy it, and it is a name that anybody may have chosen. */
const quoted = (text: string): string => `'${escapeControlChars(text).replaceAll("'", "'\\''")}'`;

/** Asks for one page, or for all, and says what is missing. */
async function pages<Page extends { next: string | null; matching: Readonly<Record<string, number | null>> }>(
  options: ListOptions,
  path: string,
  wanted: Readonly<Record<string, string | undefined>>,
  print: Print,
  show: (page: Page) => string,
): Promise<void> {
  let after = options.after ?? '';
  for (let first = true; ; first = false) {
    const query = new URLSearchParams({ limit: `${options.limit}`, after });
    for (const [name, value] of Object.entries(wanted)) if (value !== undefined) query.set(name, value);
    const page = await call<Page>(options, `${path}?${query}`);
    const text = options.json ? JSON.stringify(page) : show(page);
    if (first || options.json) print(text);
    else if (text.includes('\n')) print(text.slice(text.indexOf('\n') + 1));
    const silent = Object.keys(page.matching ?? {}).filter((node) => page.matching[node] === null);
    if (silent.length > 0 && !options.json) print(`Not all is here: no answer from ${silent.join(', ')}.`);
    if (typeof page.next !== 'string') return;
    if (!options.all) {
      if (!options.json) print(`There is more: --all, or --after ${quoted(page.next)}`);
      return;
    }
    after = page.next;
  }
}

/** What happened lately, the last one at the bottom, where one looks first. */
export async function events(options: AskOptions & { readonly limit: number }, print: Print): Promise<void> {
  const found = await call<readonly EventReport[]>(options, `/v1/events?limit=${options.limit}`);
  if (options.json) return print(JSON.stringify(found));
  const rows = [...found].reverse().map(({ at, event, text, times, nodes = [], fields = {} }) => {
    const { member, cure, ...others } = fields;
    const said = Object.entries(others)
      .filter(([, value]) => value !== null && value !== '')
      .map(([name, value]) => `${name}: ${textOf(value)}`);
    const first = text.replace(/\.$/, '');
    const happened = [times > 1 ? `${first} (${times} times)` : first, ...said].join(', ');
    const what = cure === undefined ? happened : `${happened}. ${textOf(cure)}`;
    return [at.replace('T', ' ').slice(0, -1), event, String(member ?? nodes[0] ?? '?'), what];
  });
  print(rows.length === 0 ? 'Nothing happened yet.' : table(['TIME (UTC)', 'EVENT', 'NODE', 'WHAT'], rows));
}

const textOf = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value));
