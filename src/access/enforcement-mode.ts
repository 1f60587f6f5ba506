/** The ways in which the node can check a script's calls at run time. The checks are in scripting/permissions. */

/** The option `login` of `access.enforce`. */
export type LoginMode = 'handshake' | 'optional' | 'message' | 'script';

/** The option `timers` of `access.enforce`, which says whose permissions the timers of a client's callback have. */
export type TimerMode = 'client' | 'server';

/**
 * How the node checks the calls of a script. `sse only` is for a script without `access.enforce` that authenticates only its
 * SSE clients. The node denies the calls of its `on_message`, which serves anonymous clients.
 */
export type Enforcement = LoginMode | 'sse only' | 'off';

export const isEnforced = (mode: Enforcement): mode is LoginMode => mode !== 'off' && mode !== 'sse only';

/** Returns true if the node verifies a client's token before any callback runs. */
export const checksHandshake = (mode: Enforcement | null): boolean => mode === 'handshake' || mode === 'optional';
