/** `lumesh subscribe`: prints the messages published to channels as they arrive. */
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { CommandError, EXIT } from '../exit.js';
import { messageFields } from '../output/json-output.js';
import { apiUrl, authHeaders, parseEnvelope, timeoutSeconds, unreachable } from './api-client.js';
import { type ApiCommandOptions, formatMessage } from './api-commands.js';
import { runWebSocketClient } from './websocket-client.js';

type Print = (text: string) => void;

export interface SubscribeOptions extends ApiCommandOptions {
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
  printError: Print = () => {},
): Promise<void> {
  const { since, patterns } = options;
  if (since !== undefined && (patterns || names.length !== 1))
    throw new CommandError(
      EXIT.usage,
      '--since is a position in one channel; name exactly one channel, without --patterns',
    );
  const request = patterns
    ? { m: 'mesh.psubscribe', p: { p: names } }
    : { m: 'mesh.subscribe', p: { c: names, ...(since === undefined ? {} : { since: { [names[0]]: since } }) } };
  const onSubscribed = (result: unknown): void => {
    printError(`subscribed to ${escapeControlChars(names.join(', '))}; waiting for messages`);
    const { history } = result as { history?: Record<string, { recovered?: boolean; reason?: string }> };
    const { recovered, reason } = history?.[names[0]] ?? {};
    if (recovered === false)
      printError(`cannot recover all messages since ${since} (${reason}); continuing with live messages`);
  };
  const onPublication = (p: Readonly<Record<string, unknown>>): void => {
    if (options.json) return print(JSON.stringify(messageFields(p)));
    print(
      `${since === undefined ? '' : `${p.position ?? '-'}\t`}${escapeControlChars(`${p.c}`)}\t${formatMessage(p, options)}`,
    );
  };
  const onGap = (channel: unknown): void =>
    printError(
      channel === undefined
        ? 'messages may have been missed'
        : `messages on ${escapeControlChars(`${channel}`)} were missed`,
    );
  const onMessage = (data: Buffer): void => {
    const { e, p, r } = parseEnvelope(data.toString());
    if (p === undefined) onSubscribed(r);
    else if (e !== 'gap') onPublication(p);
    else if (options.json) print(JSON.stringify({ e, p, event: e, channel: p.c }));
    else onGap(p.c);
  };
  const url = apiUrl(options, '/ws/v1');
  url.protocol = url.protocol.replace('http', 'ws');
  const target = { ...options, headers: authHeaders(options), timeoutSeconds: timeoutSeconds(options) };
  try {
    const [, description] = await runWebSocketClient(url, target, {
      onOpen: () => JSON.stringify({ i: 1, ...request }),
      onMessage,
    });
    throw new CommandError(EXIT.unreachable, `the node closed the connection (${description})`);
  } catch (error) {
    throw unreachable(options, error);
  }
}
