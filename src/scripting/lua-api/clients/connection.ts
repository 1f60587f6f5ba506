/**
 * The methods of `conn`, and the functions that return a connection: `mix.connection`, `mix.websocket` and
 * `mix.socket.tcp`. The methods are registered once per VM, so connection objects survive a reload.
 */

import type { ClientAccess } from '../../../access/client-access.js';
import type { ConnectionState, Connections } from '../../connections/connection-state.js';
import type { ScriptLogins } from '../../connections/script-logins.js';
import type { ScriptHost } from '../../host.js';
import { ScriptError, type Stack } from '../../vm/stack.js';
import { presenceMethods } from '../cluster/presence.js';
import type { HostFunction, ModuleFactory, ModuleHost } from '../module.js';
import { warnOfSurplusArguments } from '../surplus-arguments.js';
import { acceptsText, isText, NOT_UTF8 } from '../utf8.js';
import { subscriptionMethods } from './subscription.js';

/** Error messages for a failed send. */
const SEND_ERRORS = {
  dropped: "dropped: the client's send buffer is full",
  slow_consumer: "slow consumer: the client's send buffer is full and its connection is closing",
  closed: 'connection closed',
  refused: 'protocol_encode failed',
} as const;

const NORMAL_CLOSE = 1000;
const MAX_USER_BYTES = 255;

const LETTER_T = 116;
const LETTER_B = 98;

/** Reads the type argument at index `at`. Returns true for "binary", and false for "text" or nil. */
export function isBinary(stack: Stack, L: number, at: number): boolean {
  const pointer = stack.toLString(L, at);
  if (pointer === 0) {
    if (stack.isNil(L, at)) return false;
  } else {
    const first = stack.heap()[pointer];
    const length = stack.lastLength();
    if (length === 4 && first === LETTER_T) return false;
    if (length === 6 && first === LETTER_B) return true;
  }
  // Check the data argument first. If encoding fails, `conn:send(mix.json_encode(value))` passes nil and an error
  // message.
  stack.checkBytes(L, at - 1);
  const type = stack.describe(L, at);
  throw new ScriptError(`the type must be "text" or "binary", not "${type.slice(0, 20)}"`);
}

function closeCode(stack: Stack, L: number, at: number, method: string): number {
  const code = stack.optNumber(L, at) ?? NORMAL_CLOSE;
  if (Number.isInteger(code) && code >= NORMAL_CLOSE && code <= 4999) return code;
  throw new ScriptError(`bad argument #${at - 1} to '${method}' (code must be 1000 to 4999, not ${code})`);
}

/** Returns the connection methods that call the host. The context methods are in lua/context.lua. */
export function connectionMethods(
  module: ModuleHost,
  connections: Connections,
  host: ScriptHost,
  access: ClientAccess,
  logins: ScriptLogins,
): Record<string, HostFunction> {
  const { stack } = module;
  const methods: Record<string, HostFunction> = {
    client_id(L) {
      connections.pushId(L);
      return 1;
    },
    remote_addr(L) {
      connections.pushAddress(L);
      return 1;
    },
    user(L) {
      return stack.pushTextOrNil(L, connections.at(L)?.connection.user || null);
    },
    set_user(L) {
      if (!stack.isNil(L, 2) && !isText(stack.checkBytes(L, 2)))
        throw new ScriptError("bad argument #1 to 'set_user' (not valid UTF-8)");
      const user = stack.optText(L, 2) ?? '';
      if (Buffer.byteLength(user) > MAX_USER_BYTES)
        throw new ScriptError(`bad argument #1 to 'set_user' (user ID exceeds ${MAX_USER_BYTES} bytes)`);
      const state = connections.at(L);
      if (state === undefined) return 0;
      const { connection } = state;
      const refusal = logins.admitOrClose(connection, user);
      if (refusal !== null) return stack.pushTextOrNil(L, refusal);
      state.setUser(user);
      host.shown(connection);
      return 0;
    },
    send(L) {
      const connection = connections.openAt(L)?.connection;
      const binary = isBinary(stack, L, 3);
      const payload = stack.checkView(L, 2);
      if (connection === undefined) return stack.pushTextOrNil(L, SEND_ERRORS.closed);
      if (!binary && connection.protocol === 'websocket' && !acceptsText(stack, L, payload))
        return stack.pushTextOrNil(L, NOT_UTF8);
      const outcome = connection.send(payload, binary);
      return stack.pushTextOrNil(L, outcome === 'sent' ? null : SEND_ERRORS[outcome]);
    },
    close(L) {
      const connection = connections.openAt(L)?.connection;
      connection?.close(closeCode(stack, L, 2, 'close'), stack.optText(L, 3) ?? '');
      return 0;
    },
    close_after(L) {
      const seconds = stack.isNil(L, 2) ? null : stack.checkNumber(L, 2);
      if (seconds !== null && !(seconds >= 0 && seconds < Number.POSITIVE_INFINITY))
        throw new ScriptError(`bad argument #1 to 'close_after' (seconds must be 0 or more, not ${seconds})`);
      const state = connections.at(L);
      state?.closeAfter(seconds, closeCode(stack, L, 3, 'close_after'), stack.optText(L, 4) ?? '');
      if (access.isEnforced) state?.closeAtExpiry();
      return 0;
    },
    ...subscriptionMethods(module, connections, host, access),
    ...presenceMethods(module, connections, host, logins),
    clear_buffer(L) {
      connections.at(L)?.framing?.clear();
      return 0;
    },
  };
  return warnOfSurplusArguments(module, methods, 'conn:');
}

/**
 * Defines `mix.websocket`, `mix.socket.tcp` and `mix.connection`. Without an ID, `mix.connection` returns the
 * callback's own connection.
 */
export function connectionLookups(
  protocol: 'websocket' | 'socket',
  current: () => ConnectionState | null,
  connections: Connections,
  host: ScriptHost,
): ModuleFactory {
  return ({ stack }) => {
    const currentConnection =
      (expected: 'websocket' | 'socket'): HostFunction =>
      (L) => {
        const state = current();
        if (protocol !== expected) return stack.pushFailure(L, `this is a ${protocol} server`);
        if (state === null) return stack.pushFailure(L, 'this callback has no connection');
        if (!connections.has(state)) return stack.pushFailure(L, 'the client of this callback has disconnected');
        connections.push(L, state);
        return 1;
      };
    return {
      functions: {
        'mix.websocket': currentConnection('websocket'),
        'mix.socket.tcp': currentConnection('socket'),
        'mix.connection'(L) {
          if (stack.getTop(L) === 0) return currentConnection(protocol)(L);
          const id = stack.checkText(L, 1);
          const found = host.connection(id)?.scriptState as ConnectionState | undefined;
          if (found === undefined || found === null)
            return stack.pushFailure(L, `no connection ${id.slice(0, 32)} on this node`);
          if (!connections.has(found))
            return stack.pushFailure(L, `connection ${id} belongs to another listener on this node`);
          connections.push(L, found);
          return 1;
        },
      },
    };
  };
}
