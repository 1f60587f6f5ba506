/** `conn:claims()`. Connections keep the large claims of their tokens only if the script uses this method. */
import { isIncomplete } from '../../../access/claims.js';
import type { Connections } from '../../connections/connection-state.js';
import type { ScriptAccess } from '../../connections/script-access.js';
import { ScriptError, type Stack } from '../../vm/stack.js';
import { pushJson } from '../../vm/values.js';
import type { HostFunction } from '../module.js';

/** The close codes after which clients reconnect. */
const TRY_AGAIN_LATER = 1013;
const CENTRIFUGE_RECONNECT = 3011;

export function claimsMethod(stack: Stack, connections: Connections, access: ScriptAccess): HostFunction {
  return (L) => {
    const connection = connections.at(L)?.connection;
    // The source text does not show a call in a module that a callback requires later.
    access.callsClaims = true;
    if (connection?.claims !== undefined && isIncomplete(connection.claims)) {
      // A missing claim could grant access, so the callback must not continue.
      connection.close(access.protocol === 'centrifuge' ? CENTRIFUGE_RECONNECT : TRY_AGAIN_LATER, 'reconnect');
      throw new ScriptError(
        'the client logged in before the script used conn:claims, so its claims were not kept; its connection is closed so that it logs in again',
      );
    }
    pushJson(stack, L, connection?.claims);
    return 1;
  };
}
