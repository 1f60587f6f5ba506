/**
 * Presence functions: `conn:set_presence` sets a client's identity, and `mix.mesh.presence` lists a channel's members.
 */
import { NOT_UTF8 as NOT_UTF8_CHANNEL, validateChannelName } from '../../../core/channels/channel-name.js';
import { formatPosition } from '../../../core/history/log/position.js';
import type { PresenceOutcome } from '../../../core/message/message.js';
import { infoOf } from '../../../core/presence/entry-codec.js';
import { validateLimit } from '../../../core/presence/local-presence.js';
import { parseBigIntJson } from '../../../core/util/bigint-json.js';
import type { Connections } from '../../connections/connection-state.js';
import type { ScriptLogins } from '../../connections/script-logins.js';
import type { ScriptHost } from '../../host.js';
import { LUA_TYPE, ScriptError, type Stack } from '../../vm/stack.js';
import { pushJson } from '../../vm/values.js';
import { JsonEncoder } from '../data/json-encode.js';
import { pushFailureCode } from '../failure-codes.js';
import type { HostFunction, ModuleFactory, ModuleHost } from '../module.js';
import { Options } from '../tables.js';
import { acceptsText } from '../utf8.js';
import { pushSharedJson } from './shared-json.js';

export function presenceMethods(
  { stack }: ModuleHost,
  connections: Connections,
  host: ScriptHost,
  logins: ScriptLogins,
): Record<string, HostFunction> {
  let encoder: JsonEncoder | undefined;
  return {
    set_presence(L) {
      const state = connections.at(L);
      const connection = state?.connection;
      if (stack.type(L, 2) !== LUA_TYPE.table)
        throw new ScriptError("bad argument #1 to 'set_presence' (table with user and info expected)");
      const requestedUser = new Options(stack, L, 2, 'conn:set_presence').only('user', 'info').utf8('user');
      const user = requestedUser ?? connection?.user ?? '';
      encoder ??= new JsonEncoder(stack);
      const info = readInfo(stack, encoder, L);
      const problem = typeof info === 'string' ? host.presence.validate({ user, info }) : info.problem;
      if (problem !== null) return stack.pushTextOrNil(L, problem);
      if (connection === undefined) return stack.pushTextOrNil(L, 'connection closed');
      const refusal = logins.admitOrClose(connection, user);
      if (refusal !== null) return stack.pushTextOrNil(L, refusal);
      if (user !== connection.user) state?.setUser(user);
      connection.info = info as string;
      host.shown(connection);
      return stack.pushTextOrNil(L, null);
    },
  };
}

/** Returns the `info` field as JSON, or an empty string if it is absent. */
function readInfo(stack: Stack, encoder: JsonEncoder, L: number): string | { readonly problem: string } {
  const top = stack.getTop(L);
  const isPresent = stack.getField(L, 2, 'info') > LUA_TYPE.nil;
  const problem = isPresent ? encoder.encode(L) : null;
  stack.setTop(L, top);
  if (problem !== null) return { problem: `info: ${problem}` };
  return isPresent ? Buffer.from(encoder.out.subarray(0, encoder.length)).toString() : '';
}

export function presence(host: ScriptHost): ModuleFactory {
  return ({ stack, wait }) => ({
    functions: {
      /** Takes the arguments (channel [, { limit, json }]). */
      'mix.mesh.presence'(L) {
        if (!acceptsText(stack, L, stack.checkBytes(L, 1))) return stack.pushFailure(L, NOT_UTF8_CHANNEL);
        const channel = stack.checkText(L, 1);
        const options = new Options(stack, L, 2, 'mix.mesh.presence').only('limit', 'json');
        const [limit, isJson] = [options.number('limit'), options.flag('json')];
        const invalid = validateChannelName(channel) ?? validateLimit(limit);
        if (invalid !== null) return stack.pushFailure(L, invalid);
        return wait(L, (resume) => {
          host.presence.list(channel, { limit }, (outcome) =>
            resume((L) => {
              if (!outcome.ok)
                return (
                  stack.pushFailure(L, PRESENCE_ERRORS[outcome.reason]) + pushFailureCode(stack, L, outcome.reason)
                );
              const push = (): void => pushJson(stack, L, tableOf(outcome));
              if (isJson) return pushSharedJson(stack, L, outcome, push);
              push();
              return 1;
            }),
          );
        });
      },
    },
  });
}

const PRESENCE_ERRORS: Readonly<Record<Extract<PresenceOutcome, { ok: false }>['reason'], string>> = {
  no_presence: 'the channel has no presence (set presence: true in its history rule)',
  not_ready: 'this node has not joined the cluster yet, or is cut off from it',
  unavailable: "the channel's leader did not respond in time",
};

function tableOf({ position, members, ok: _, ...counts }: Extract<PresenceOutcome, { ok: true }>): object {
  const list = members.map(({ client, user, info }) => ({ client, user, info: infoOf(info, parseBigIntJson) }));
  return { ...counts, position: formatPosition(position), members: list };
}
