/** The method that describes the Lua scripts. */
import * as z from 'zod';
import { count, method, nextCursor, text, time } from './declaration.js';
import { pageByIndex } from './params.js';

const script = z
  .object({
    node: text('The node that runs the script.'),
    server: count('Index of the server in the configuration.'),
    protocol: text('The protocol of that server.'),
    entry: text('Path of the entry file.'),
    version: text('Identical on all nodes that run the same files.'),
    ageSeconds: count('Time since this version was loaded.'),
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
          occurrences: count('Number of occurrences.'),
        }),
      )
      .describe('Recent errors, newest first.'),
  })
  .meta({ title: 'Script' });

export const SCRIPT_METHODS = {
  'scripts.list': method({
    summary: "Shows the state of each listener's Lua script on each node.",
    roles: ['read'],
    allowsScripts: false,
    kind: 'read',
    params: z.strictObject(pageByIndex),
    result: z.object({ scripts: z.array(script).describe('One item for each node and script.'), nextCursor }),
    example: {
      params: {},
      result: {
        scripts: [
          {
            ...{
              node: 'node-1',
              server: 0,
              protocol: 'websocket',
              entry: 'app.lua',
              version: '497e6ae7',
              ageSeconds: 60,
            },
            ...{ reloads: 0, refused: null, callbacks: 9, errors: 0, waiting: 0, connections: 3, timers: 0 },
            ...{ memoryBytes: 1_000_000, memoryLimitBytes: 268_435_456, latest: [] },
          },
        ],
        nextCursor: null,
      },
    },
  }),
};
