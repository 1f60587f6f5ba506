/** The command table. Names, arguments and replies follow Redis 7.4 (https://redis.io/docs/latest/commands/). */

import { LOGIN } from './auth.js';
import { CLIENT } from './client.js';
import { CLUSTER } from './cluster.js';
import { PUBSUB } from './pubsub.js';
import { SENTINEL } from './sentinel.js';
import { SERVER } from './server.js';
import { TRANSACTION } from './transaction.js';
import type { Command } from './types.js';

/** Keyed by lowercase name. */
export const COMMANDS: ReadonlyMap<string, Command> = new Map(
  [...PUBSUB, ...TRANSACTION, ...LOGIN, ...CLIENT, ...CLUSTER, ...SENTINEL, ...SERVER].map((command) => [
    command.name,
    command,
  ]),
);
