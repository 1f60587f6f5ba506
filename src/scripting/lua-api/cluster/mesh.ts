/** `mix.mesh`: publishing, sending to a client, and reading history. */

import { scopeClientKey } from '../../../access/client-keys.js';
import { NOT_UTF8 as NOT_UTF8_CHANNEL, validateChannelName } from '../../../core/channels/channel-name.js';
import { type HistoryQuery, parseHistoryQuery, validateKey } from '../../../core/history/client/query.js';
import { validateCondition } from '../../../core/history/log/condition.js';
import { validateErases } from '../../../core/history/log/erasure.js';
import { formatPosition, parsePosition } from '../../../core/history/log/position.js';
import type { Outgoing } from '../../../core/mesh/publish.js';
import { validateExclude } from '../../../core/message/exclusion.js';
import type { HistoryOutcome, Message } from '../../../core/message/message.js';
import { isSuccess, NO_COUNTS, type PublishResult, refusedResult } from '../../../core/message/outcome.js';
import { clientView } from '../../../core/message/views.js';
import type { ConnectionState } from '../../connections/connection-state.js';
import type { ScriptConnection, ScriptHost, ScriptPublishOptions } from '../../host.js';
import type { Stack } from '../../vm/stack.js';
import { isBinary } from '../clients/connection.js';
import { pushFailureCode } from '../failure-codes.js';
import type { ModuleFactory } from '../module.js';
import { Options, pushTable, type TableValue } from '../tables.js';
import { acceptsText, NOT_UTF8 } from '../utf8.js';
import { pushSharedJson } from './shared-json.js';

interface SendArguments {
  readonly to: string;
  readonly payload: Buffer;
  readonly binary: boolean;
}

type PublishArguments = SendArguments & ScriptPublishOptions & { readonly wait?: boolean };

const PUBLISH_OPTIONS = [
  'idempotency_key',
  'key',
  'if_position',
  'erases',
  'edit',
  'exclude',
  'traceparent',
  'as_client',
];

const messageOf = ({ to, payload, binary }: SendArguments): Outgoing => ({ channel: to, data: payload, binary });

/** A publish must not report success before a durable message is stored or its positions are checked. */
const mustWait = (host: ScriptHost, { to, ifPosition, erases }: PublishArguments): boolean =>
  (ifPosition ?? erases) !== undefined || host.rules?.isDurable(to) === true;

/** Returns the running callback, which records the errors of `mix.mesh.publish_nowait` (returned-values.ts). */
export type RunningCallback = () => { publishError: string | null } | null;

export function mesh(host: ScriptHost, running: RunningCallback): ModuleFactory {
  return ({ stack, wait, connection }) => ({
    functions: {
      'mix.mesh.publish'(L) {
        const args = readPublish(stack, L, connection(), 'wait');
        if (typeof args === 'string') return pushPublishError(stack, L, args);
        if (args.wait === false && !mustWait(host, args)) {
          const refused = host.publish(messageOf(args), args);
          return pushResult(stack, L, refused === null ? NO_COUNTS : refusedResult(refused));
        }
        return wait(L, (resume) => {
          const done = (result: PublishResult): void => resume((L) => pushResult(stack, L, result));
          const refused = host.publish(messageOf(args), args, done);
          if (refused !== null) done(refusedResult(refused));
        });
      },
      'mix.mesh.publish_nowait'(L) {
        const callback = running();
        const pushError = (L: number, problem: string | null): 1 => {
          if (problem !== null && callback !== null) callback.publishError = problem;
          return stack.pushTextOrNil(L, problem);
        };
        const args = readPublish(stack, L, connection());
        if (typeof args === 'string') return pushError(L, args);
        if (!mustWait(host, args)) return pushError(L, host.publish(messageOf(args), args)?.text ?? null);
        return wait(L, (resume) => {
          const finish = (problem: string | null): void => resume((L) => pushError(L, problem));
          const refused = host.publish(messageOf(args), args, (result) =>
            finish(isSuccess(result) ? null : result.problem),
          );
          if (refused !== null) finish(refused.text);
        });
      },
      'mix.mesh.history'(L) {
        const args = readHistory(stack, L);
        if (typeof args === 'string') return stack.pushFailure(L, args);
        return wait(L, (resume) => {
          host.history.read(args.channel, args.query, (outcome) =>
            resume((L) => {
              if (!outcome.ok)
                return (
                  stack.pushFailure(L, outcome.problem ?? HISTORY_ERRORS[outcome.reason]) +
                  pushFailureCode(stack, L, outcome.reason, outcome.limited)
                );
              const push = (): void => pushTable(stack, L, historyTable(outcome, args.isJson));
              if (args.isJson) return pushSharedJson(stack, L, outcome, push);
              push();
              return 1;
            }),
          );
        });
      },
      'mix.mesh.send'(L) {
        const args = read(stack, L);
        if (typeof args === 'string') return stack.pushTextOrNil(L, args);
        const own = connection();
        if (own?.id === args.to) (own.scriptState as ConnectionState).acceptEarly?.();
        return wait(L, (resume) => {
          host.send(args.to, args.payload, args.binary, (problem) => resume((L) => stack.pushTextOrNil(L, problem)));
        });
      },
    },
  });
}

/** Pushes the success and fail counts, and as many as apply of the error, the position, the error's code and the outcome. */
function pushResult(stack: Stack, L: number, result: PublishResult): number {
  const push = (text: string | undefined): number => stack.pushTextOrNil(L, text ?? null);
  stack.pushCount(L, result.success);
  stack.pushCount(L, result.fail);
  switch (result.kind) {
    case 'accepted':
      return result.position === undefined ? 2 : 2 + push(undefined) + push(formatPosition(result.position));
    case 'duplicate':
      return (
        2 +
        push(undefined) +
        push(result.position && formatPosition(result.position)) +
        push(undefined) +
        push(result.kind)
      );
    case 'refused':
    case 'unknown':
      return (
        2 +
        push(result.problem) +
        push(undefined) +
        pushFailureCode(stack, L, result.reason, result.limited) +
        push(result.kind)
      );
  }
}

/**
 * Pushes 0, 0 and the error. The counts are always numbers, so a script can compare them without checking the error
 * first.
 */
function pushPublishError(stack: Stack, L: number, problem: string): 3 {
  stack.pushCount(L, 0);
  stack.pushCount(L, 0);
  stack.pushText(L, problem);
  return 3;
}

/** Reads the arguments (recipient, data [, type]). */
function read(stack: Stack, L: number): SendArguments | string {
  const binary = isBinary(stack, L, 3);
  const to = stack.checkText(L, 1);
  const payload = stack.copyBytes(L, 2);
  if (!binary && !acceptsText(stack, L, payload)) return NOT_UTF8;
  return { to, payload, binary };
}

/** Reads the arguments (channel, data [, type [, options]]). `extraOptions` are those that only one function has. */
function readPublish(
  stack: Stack,
  L: number,
  current: ScriptConnection | null,
  ...extraOptions: string[]
): PublishArguments | string {
  if (!acceptsText(stack, L, stack.checkBytes(L, 1))) return NOT_UTF8_CHANNEL;
  const args = read(stack, L);
  if (typeof args === 'string') return args;
  const invalid = validateChannelName(args.to);
  if (invalid !== null || stack.isNil(L, 4)) return invalid ?? args;
  const options = new Options(stack, L, 4, 'mix.mesh.publish').only(...PUBLISH_OPTIONS, ...extraOptions);
  const shortKey = options.utf8('key');
  const key = options.utf8('idempotency_key') ?? shortKey;
  if (key !== (shortKey ?? key)) return 'the options key and idempotency_key must not differ';
  const exclude = options.text('exclude');
  const condition = options.text('if_position');
  const erases = options.texts('erases');
  const problem =
    validateKey(key) ?? validateExclude(exclude) ?? validateCondition(condition) ?? validateErases(erases);
  if (problem !== null) return problem;
  const ifPosition = condition === undefined ? undefined : parsePosition(condition)!;
  const sender = options.flag('as_client') ? current : undefined;
  if (sender === null) return 'as_client needs a current connection, which this callback does not have';
  const metadata = sender && { sender: { user: sender.user, client: sender.id } };
  return {
    ...args,
    key:
      sender && key
        ? scopeClientKey(key, sender.user, erases ? [args.payload, Buffer.from(erases.join())] : [args.payload])
        : key,
    exclude,
    metadata,
    ifPosition,
    erases,
    edit: options.flag('edit'),
    wait: options.flag('wait'),
    traceparent: options.text('traceparent'),
  };
}

/** Reads the arguments (channel [, { limit, since, before, reverse, json }]). */
function readHistory(stack: Stack, L: number): { channel: string; query: HistoryQuery; isJson: boolean } | string {
  if (!acceptsText(stack, L, stack.checkBytes(L, 1))) return NOT_UTF8_CHANNEL;
  const channel = stack.checkText(L, 1);
  const options = new Options(stack, L, 2, 'mix.mesh.history').only('limit', 'since', 'before', 'reverse', 'json');
  const isJson = options.flag('json') === true;
  const query = parseHistoryQuery({
    since: options.text('since'),
    before: options.text('before'),
    limit: options.number('limit'),
    reverse: options.flag('reverse'),
  });
  const invalid = validateChannelName(channel);
  return invalid !== null || typeof query === 'string' ? (invalid ?? (query as string)) : { channel, query, isJson };
}

const HISTORY_ERRORS: Readonly<Record<Extract<HistoryOutcome, { ok: false }>['reason'], string>> = {
  no_history: 'the channel has no history (see the history setting)',
  not_ready: 'this node has not joined the cluster yet, or is cut off from it',
  unavailable: "the channel's leader did not respond in time",
};

/** `pushTable` takes each character of a string as one byte, so text must be encoded first. */
const textTable = (entries: readonly (readonly [string, string])[]): TableValue =>
  new Map(entries.map(([name, text]) => [Buffer.from(name).toString('latin1'), Buffer.from(text)]));

/** Scripts pass this table on to their clients, so it has only fields that clients may see. */
function messageTable(message: Message, isJson: boolean): TableValue {
  const { data, binary, position } = message;
  const { sender, tags } = clientView(message);
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  const table = new Map<string, TableValue>([
    ['data', isJson && binary ? bytes.toString('base64') : bytes],
    ['position', formatPosition(position!)],
  ]);
  if (binary || !isJson) table.set('type', binary ? 'binary' : 'text');
  if (sender !== undefined) table.set('sender', textTable(Object.entries(sender)));
  return tags === undefined ? table : table.set('tags', textTable(Object.entries(tags)));
}

function historyTable(
  { position, recovered, reason, messages }: Extract<HistoryOutcome, { ok: true }>,
  isJson: boolean,
): TableValue {
  const table = new Map<string, TableValue>([
    ['position', formatPosition(position)],
    ['recovered', recovered],
    ['messages', messages.map((message) => messageTable(message, isJson))],
  ]);
  return reason === null ? table : table.set('reason', reason);
}
