/** `lumesh subscribe`: prints the messages published to channels as they arrive. */
import { escapeControlChars } from '../observability/escape-control-chars.js';
import { address, login, patience, readSaid, unreachable } from './api-client.js';
import { type AskOptions, textOf } from './api-commands.js';
import { CommandError, EXIT } from './exit.js';
import { runWebSocketSession } from './websocket-client.js';

type Print = (text: string) => void;

export interface SubscribeOptions extends AskOptions {
  readonly patterns?: boolean;
  /** Prints messages without escaping control characters. */
  readonly raw?: boolean;
  /** Replays the history after this position first. Requires a single channel. */
  readonly since?: string;
}

/**
 * Prints each message as `channel<TAB>data` until the node closes the connection. `names` are channels or patterns.
 * With `since`, each line starts with the message's position.
 */
export async function subscribe(
  options: SubscribeOptions,
  names: readonly string[],
  print: Print,
  tell: Print = () => {},
): Promise<void> {
  const { since, patterns } = options;
  if (since !== undefined && (patterns || names.length !== 1))
    throw new CommandError(EXIT.usage, '--since requires exactly one channel and cannot be used with --patterns');
  const request = patterns
    ? { m: 'mesh.psubscribe', p: { p: names } }
    : { m: 'mesh.subscribe', p: { c: names, ...(since === undefined ? {} : { since: { [names[0]]: since } }) } };
  const began = (result: unknown): void => {
    const { history } = result as { history?: Record<string, { recovered?: boolean; reason?: string }> };
    const { recovered, reason } = history?.[names[0]] ?? {};
    if (recovered === false)
      tell(`cannot recover all messages since ${since} (${reason}); continuing with live messages`);
  };
  const arrived = (p: Readonly<Record<string, unknown>>): void => {
    if (options.json) return print(JSON.stringify(p));
    print(
      `${since === undefined ? '' : `${p.position ?? '-'}\t`}${escapeControlChars(`${p.c}`)}\t${textOf(p, options)}`,
    );
  };
  const missed = (channel: unknown): void =>
    tell(
      channel === undefined
        ? 'messages may have been missed'
        : `messages on ${escapeControlChars(`${channel}`)} were missed`,
    );
  const heard = (data: Buffer): void => {
    const { e, p, r } = readSaid(data.toString());
    if (p === undefined) began(r);
    else if (e !== 'gap') arrived(p);
    else if (options.json) print(JSON.stringify({ e, p }));
    else missed(p.c);
  };
  const url = address(options, '/ws/v1');
  url.protocol = url.protocol.replace('http', 'ws');
  const partner = { ...options, headers: login(options), patience: patience(options) };
  try {
    const [, words] = await runWebSocketSession(url, partner, {
      begun: () => JSON.stringify({ i: 1, ...request }),
      heard,
    });
    throw new CommandError(EXIT.unreachable, `the node closed the connection (${words})`);
  } catch (error) {
    throw unreachable(options, error);
  }
}
