/** The commands of the adapter, in one table. Names, arguments and answers are those of Redis 7.4 (https://redis.io/docs/latest/commands/). */

import { LOGIN } from './auth.js';
import { CLIENT } from './client.js';
import { CLUSTER } from './cluster.js';
import { PUBSUB } from './pubsub.js';
import { SENTINEL } from './sentinel.js';
import { SERVER } from './server.js';
import { TRANSACTION } from './transaction.js';
import type { Command } from './types.js';

/** By name, in small letters. */
export const COMMANDS: ReadonlyMap<string, Command> = new Map(
  [...PUBSUB, ...TRANSACTION, ...LOGIN, ...CLIENT, ...CLUSTER, ...SENTINEL, ...SERVER].map((command) => [
    command.name,
    command,
  ]),
);
