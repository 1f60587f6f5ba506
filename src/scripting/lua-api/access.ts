/** `mix.access`: the listener's access policy, as lua/access.lua uses it. */

import { REFUSAL_REASONS } from '../../core/client-refusal.js';
import { MeshError } from '../../errors.js';
import { Rejected } from '../../jwt/verification-key.js';
import type { ScriptConnection } from '../host.js';
import type { ScriptAccess } from '../script-access.js';
import { ScriptError, type Stack } from '../vm/stack.js';
import type { ModuleFactory } from './module.js';

/** Maximum length of a user ID, the same as for `conn:set_user`. */
const MAX_USER_BYTES = 255;

/** Returns the reason to reject a valid token for `user`, or null. */
function validateUser(user: string, currentUser: string | undefined): Rejected | null {
  if (Buffer.byteLength(user) > MAX_USER_BYTES)
    return new Rejected(`the user ID is longer than ${MAX_USER_BYTES} bytes`);
  if (currentUser !== undefined && currentUser !== user)
    return new Rejected('the token belongs to a different user', 'mismatch', user);
  return null;
}

/** Returns the error code that a client of the default protocol receives. */
const codeOf = ({ reason }: Rejected): string => (reason === 'keys_unavailable' ? 'unavailable' : `token_${reason}`);

/** report(action, channel, reason, text) reports a refused subscribe or publish of the current connection. */
function report(stack: Stack, L: number, client: ScriptConnection | null): 0 {
  const action = stack.checkText(L, 1) === 'publish' ? 'publish' : 'subscribe';
  const named = stack.checkText(L, 3);
  const reason = REFUSAL_REASONS.find((known) => known === named) ?? 'script';
  client?.refused({ action, channel: stack.checkText(L, 2), reason, text: stack.checkText(L, 4) });
  return 0;
}

export function access(script: ScriptAccess): ModuleFactory {
  const { listener, logins } = script;
  return ({ stack, wait, connection }) => {
    const pushFlag = (L: number, flag: boolean | null): 1 => {
      if (flag === null) stack.pushNil(L);
      else stack.pushBoolean(L, flag ? 1 : 0);
      return 1;
    };
    const reject = (L: number, rejected: Rejected, client: ScriptConnection | null): number => {
      listener.rejections.record(rejected, client);
      return stack.pushFailure(L, rejected.error) + stack.pushTextOrNil(L, codeOf(rejected));
    };
    return {
      functions: {
        /** setup() returns whether a token is required and whether a publish rule is set. It raises setting errors. */
        'mix.access.setup'(L) {
          if (script.loading !== null) script.loading.usesAccessModule = true;
          try {
            const { tokens, publish } = listener.policy;
            return pushFlag(L, tokens.enabled) + pushFlag(L, publish !== null);
          } catch (error) {
            throw error instanceof MeshError ? new ScriptError(error.message) : error;
          }
        },
        /**
         * verify(token, current_user) returns the token's user and `exp` claim, or nil, the reason for the
         * rejection and its code. `current_user` may be nil.
         */
        'mix.access.verify'(L) {
          const client = connection();
          const token = stack.optText(L, 1);
          const currentUser = stack.optText(L, 2);
          if (token === undefined) return reject(L, Rejected.MISSING, client);
          return wait(L, (resume) => {
            listener.policy.tokens.verifyConnection(token).then((verified) =>
              resume((L) => {
                if (verified instanceof Rejected) return reject(L, verified, client);
                const { user, claims } = verified;
                const rejected = validateUser(user, currentUser) ?? logins.checkToken(verified, client);
                if (rejected !== null) return reject(L, rejected, client);
                const refusal = client && logins.admit(client, user);
                if (refusal) return stack.pushFailure(L, refusal) + stack.pushTextOrNil(L, 'too_many_connections');
                stack.pushText(L, user);
                if (typeof claims.exp === 'number') stack.pushNumber(L, claims.exp);
                else stack.pushNil(L);
                return 2;
              }),
            );
          });
        },
        /**
         * allows(action, channel, user) returns whether the rules allow the action, or nil if the action has no rules.
         * `user` may be nil.
         */
        'mix.access.allows'(L) {
          const action = stack.checkText(L, 1);
          if (action !== 'subscribe' && action !== 'publish') return pushFlag(L, null);
          return pushFlag(L, listener.allows(action, stack.checkText(L, 2), stack.optText(L, 3) ?? ''));
        },
        'mix.access.report': (L) => report(stack, L, connection()),
        /** exceeded_rate(user or nil, client_id) returns the rate limit if this publish exceeds it, or nil. */
        'mix.access.exceeded_rate'(L) {
          const exceeded = listener.exceedsRate(stack.optText(L, 1) ?? '', stack.checkText(L, 2));
          return stack.pushTextOrNil(L, exceeded ? String(listener.policy.publishesPerSecond) : null);
        },
      },
    };
  };
}
