/** `lumesh subscribe`: prints the messages published to channels as they arrive. */
import type { ResultOf } from '../../api/methods/table.js';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { CommandError, EXIT } from '../exit.js';
import { type Message, messageFields } from '../output/json-output.js';
import { ApiError, apiUrl, authHeaders, notAnApi, timeoutSeconds, unreachable, withNumericCode } from './api-client.js';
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
    ? { method: 'subscribePatterns', params: { patterns: names } }
    : {
        method: 'subscribe',
        params: { channels: names, since: since === undefined ? undefined : { [names[0]]: since } },
      };
  const onSubscribed = ({ channels }: Partial<ResultOf<'subscribe'>>): void => {
    printError(`subscribed to ${escapeControlChars(names.join(', '))}; waiting for messages`);
    const { recovered, reason } = channels?.[0] ?? {};
    if (recovered === false)
      printError(`cannot recover all messages since ${since} (${reason}); continuing with live messages`);
  };
  const onPublication = (message: Message): void => {
    if (options.json) return print(JSON.stringify(messageFields(message)));
    print(
      `${since === undefined ? '' : `${message.position ?? '-'}\t`}${escapeControlChars(`${message.channel}`)}\t${formatMessage(message, options)}`,
    );
  };
  const onGap = ({ channel, pattern }: Message): void => {
    if (options.json) print(JSON.stringify({ e: 'gap', p: { p: pattern, c: channel }, event: 'gap', channel }));
    else if (channel === undefined) printError('messages may have been missed');
    else printError(`messages on ${escapeControlChars(channel)} were missed`);
  };
  const onMessage = (data: Buffer): void => {
    const text = data.toString();
    const { jsonrpc, error, result, method, params } = JSON.parse(text.startsWith('{') ? text : '{}');
    if (jsonrpc !== '2.0' || (error !== undefined && typeof error?.data?.message !== 'string')) throw notAnApi(text);
    if (error !== undefined) throw new ApiError(error.data);
    if (result !== undefined) onSubscribed(result);
    else if (method === 'message') onPublication(params);
    else if (method === 'gap') onGap(params);
  };
  const url = apiUrl(options, '/ws/v2');
  url.protocol = url.protocol.replace('http', 'ws');
  const target = { ...options, headers: authHeaders(options), timeoutSeconds: timeoutSeconds(options) };
  try {
    const [, description] = await runWebSocketClient(url, target, {
      onOpen: () => JSON.stringify({ jsonrpc: '2.0', id: 1, ...request }),
      onMessage,
    });
    throw new CommandError(EXIT.unreachable, `the node closed the connection (${description})`);
  } catch (error) {
    throw unreachable(options, withNumericCode(error));
  }
}
