/**
 * The admin methods. Each declaration provides the method's types, validation, HTTP route, WebSocket method and OpenAPI
 * schema. node/admin/reports.ts implements them.
 */

import type { MeshError } from '../../errors.js';
import { CHANNEL_METHODS } from './channels.js';
import { CONNECTION_METHODS } from './connections.js';
import { CONSUMER_METHODS } from './consumers.js';
import type { AdminMethod, Infer } from './declaration.js';
import { EVENT_METHODS } from './events.js';
import { NODE_METHODS } from './nodes.js';
import { REFUSAL_METHODS } from './refusals.js';
import { SCRIPT_METHODS } from './scripts.js';
import { STORAGE_METHODS } from './storage.js';
import { TOKEN_METHODS } from './tokens.js';
import { TRACE_METHODS } from './traces.js';

const DECLARATIONS = {
  ...NODE_METHODS,
  ...CHANNEL_METHODS,
  ...CONNECTION_METHODS,
  ...TOKEN_METHODS,
  ...REFUSAL_METHODS,
  ...TRACE_METHODS,
  ...SCRIPT_METHODS,
  ...EVENT_METHODS,
  ...STORAGE_METHODS,
  ...CONSUMER_METHODS,
};

type Declarations = typeof DECLARATIONS;
export type AdminName = keyof Declarations;

export const ADMIN_METHODS = Object.entries(DECLARATIONS) as readonly [AdminName, AdminMethod][];

/** Handles validated parameters, and calls either `done` or `fail` once. */
export type Handler<Params = unknown, Result = unknown> = (
  params: Params,
  done: (result: Result) => void,
  fail: (error: MeshError) => void,
  /** Returns true once the caller has disconnected. */
  isCancelled?: () => boolean,
) => void;

/** The handler of each method. Data from a node that does not respond in time is omitted or null. */
export type Admin = {
  readonly [Name in AdminName]: Handler<Infer<Declarations[Name]['params']>, Infer<Declarations[Name]['result']>>;
};
