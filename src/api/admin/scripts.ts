/** The admin methods that describe the Lua scripts and their queues. */
import * as z from 'zod';
import { type AdminMethod, count, type Infer, number, text, time } from './declaration.js';
import { noParams } from './params.js';

const script = z.object({
  node: text('The node that runs the script.'),
  server: count('Index of the server in the configuration.'),
  protocol: text('The protocol of that server.'),
  entry: text('Path of the entry file.'),
  version: text('Identical on all nodes that run the same files.'),
  seconds: count('Time since this version was loaded.'),
  reloads: count('Number of reloads.'),
  refused: text('The error that prevents the current files from loading.').nullable(),
  callbacks: count('Callbacks started.'),
  errors: count('Number of callbacks that failed.'),
  waiting: count('Number of suspended callbacks.'),
  connections: count('Number of connections that the script handles.'),
  timers: count('Number of active timers.'),
  memoryBytes: count('Memory used by the Lua VM.'),
  memoryLimitBytes: count('Memory limit of the Lua VM (lua.memoryLimitMb).'),
  latest: z
    .array(
      z.object({
        at: time('Time of the error.'),
        callback: text('The callback that failed.'),
        error: text('Message and traceback.'),
        times: count('Number of occurrences.'),
      }),
    )
    .describe('Recent errors, newest first.'),
});
export type ScriptReport = Infer<typeof script>;

const queue = z.object({
  node: text('The node that holds the queue.'),
  topic: text('The topic.'),
  waiting: count('Number of queued values.'),
  seconds: number('Age of the oldest queued value.'),
  unacknowledged: count('Number of values delivered but not yet acknowledged.'),
  consumers: count('Number of consuming connections.'),
});
export type QueueReport = Infer<typeof queue>;

export const SCRIPT_METHODS = {
  scripts: {
    summary: 'List the Lua scripts of every node, with versions, memory use and errors.',
    route: 'GET /v1/scripts',
    role: 'read',
    params: noParams,
    result: z.array(script),
  },
  queues: {
    summary: 'List the `mix.queue` topics and their consumers.',
    route: 'GET /v1/queues',
    role: 'read',
    params: noParams,
    result: z.array(queue),
  },
} satisfies Record<string, AdminMethod>;
