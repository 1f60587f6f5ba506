/** The ways in which the node can check a script's calls at run time. The checks are in scripting/permissions. */

/** The option `login` of `access.enforce`. */
export type LoginMode = 'handshake' | 'optional' | 'message' | 'script';

/** The option `timers` of `access.enforce`, which says whose permissions the timers of a client's callback have. */
export type TimerMode = 'client' | 'server';

/** How the node checks the calls of a script. */
export type Enforcement = LoginMode | 'off';

export const isEnforced = (mode: Enforcement): mode is LoginMode => mode !== 'off';

/** Returns true if the node verifies a client's token before any callback runs. */
export const checksHandshake = (mode: Enforcement | null): boolean => mode === 'handshake' || mode === 'optional';
