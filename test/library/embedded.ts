/**
 * Helpers that start an embedded node, which is closed when the test ends, and capture the error of a rejected call.
 */
import type { Test } from 'tap';
import { createNode, type LumeshNode } from '../../src/index.js';
import { withRetention } from '../support/retention.js';

type Settings = NonNullable<Parameters<typeof createNode>[0]>;

export async function embeddedNode(t: Test, { cluster, ...settings }: Settings = {}): Promise<LumeshNode> {
  const running = await createNode({
    cluster: { port: 0, ...cluster },
    api: { port: 0, grpcPort: 0, redisPort: 0 },
    servers: [],
    logging: { level: 'error' },
    ...withRetention(settings),
  });
  t.teardown(() => running.close());
  return running;
}

export const failure = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => null,
    (error: unknown) => error,
  );
