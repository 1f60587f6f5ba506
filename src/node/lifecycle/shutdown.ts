/**
 * Graceful shutdown. The readiness check fails immediately, but the node continues to accept clients for a while,
 * because load balancers react with a delay. The node then leaves the cluster (rule 18 in docs/internals/routing.md),
 * closes its clients and waits for their `on_close` callbacks. It claims no further deadlines, and finishes the running
 * ones.
 */
import type { NodeComponents } from '../build.js';

const POLL_INTERVAL_MS = 50;

/** `workersStopped` resolves when the webhook consumers no longer need the cluster. */
export async function leave(components: NodeComponents, workersStopped: Promise<unknown>): Promise<void> {
  const { config, log, mesh, api, listeners, state } = components;
  state.leaving = true;
  const { drainSeconds, acceptWhileDrainingSeconds } = config;
  log.info('leaving the cluster', {
    event: 'leaving',
    drainSeconds,
    acceptWhileDrainingSeconds,
    connections: listeners.count(),
  });
  // If another node took this node's ID or its disk failed, this node has already left the cluster and its clients
  // receive nothing, so skip the drain.
  const isDone = (): boolean => mesh.phase === 'left';
  const startedAt = performance.now();
  const deadlinesFinished = finishDeadlines(components, isDone);
  // The handlers come first, because their map becomes unavailable if this node leaves too few others behind.
  const mayLeave = (): boolean => isDone() || countAttempts(components) === 0;
  await Promise.all([
    // A draining node refuses new gRPC connections, so the held ones start first. They get only the time of this step, because
    // a shorter drain would make all clients reconnect at once.
    api.flush(1000 * (acceptWhileDrainingSeconds + config.lua.shutdownGraceSeconds)),
    state.open && waitUntil(() => config.acceptWhileDrainingSeconds, isDone),
    mesh.cluster.members().length === 0
      ? deadlinesFinished
      : waitUntil(() => config.lua.shutdownGraceSeconds, mayLeave),
  ]);
  // The only node of a cluster may have waited longer for its handlers. That time is taken from the drain, because the
  // process manager's stop timeout is the sum of the settings.
  const secondsLeft = shutdownSeconds(config) - (performance.now() - startedAt) / 1000;
  const closeSeconds = Math.max(0, Math.min(config.drainSeconds, secondsLeft));
  api.drain();
  const closeClients = async (seconds: number): Promise<void> => {
    const extension = { maxSeconds: config.drainExtensionSeconds, countWaiting: mesh.countWaitingLogins.bind(mesh) };
    const flushed = api.flush(1000 * seconds);
    await Promise.all([listeners.drain(seconds, api.stopAdapters(), extension), workersStopped, flushed]);
    await Promise.all([waitForCloseCallbacks(components), deadlinesFinished]);
  };
  if (isDone()) await closeClients(0);
  else
    await new Promise<void>((resolve) =>
      mesh.leave((drained) => void closeClients(closeSeconds).then(drained), resolve),
    );
}

const shutdownSeconds = ({ acceptWhileDrainingSeconds, drainSeconds, lua }: NodeComponents['config']): number =>
  acceptWhileDrainingSeconds + drainSeconds + lua.shutdownGraceSeconds;

const countAttempts = ({ scripts }: NodeComponents): number =>
  scripts.reduce((sum, script) => sum + script.attempts.unfinished, 0);

/** The handlers may use the whole time that the settings allow for the shutdown, even if the clients leave sooner. */
async function finishDeadlines(components: NodeComponents, hasLeft: () => boolean): Promise<void> {
  const { config, log, scripts } = components;
  for (const script of scripts) script.attempts.stop();
  const running = () => countAttempts(components);
  await waitUntil(
    () => shutdownSeconds(config),
    () => running() === 0 || hasLeft(),
  );
  if (running() > 0)
    log.warn(
      'the shutdown does not wait any longer for the handlers of some deadlines, so they may run again; raise lua.shutdownGraceSeconds to wait longer',
      { deadlines: running() },
    );
}

/** Waits for `on_call` and the callbacks of closed connections, which may still be calling Redis, a backend or the mesh. */
async function waitForCloseCallbacks({ config, log, scripts }: NodeComponents): Promise<void> {
  const remaining = () => scripts.reduce((sum, script) => sum + script.stats().connections, 0);
  const runningCalls = () => scripts.reduce((sum, script) => sum + script.calls.size, 0);
  await waitUntil(
    () => config.lua.shutdownGraceSeconds,
    () => remaining() + runningCalls() === 0,
  );
  const [clients, calls] = [remaining(), runningCalls()];
  if (clients + calls > 0)
    log.warn(
      'the shutdown abandoned Lua callbacks that did not finish in time; raise lua.shutdownGraceSeconds to wait longer',
      {
        clients,
        ...(calls > 0 && { calls }),
      },
    );
}

/**
 * Waits until the condition holds or the timeout expires. The timeout is reread on each poll, because a reload can
 * change it.
 */
function waitUntil(seconds: () => number, isDone = () => false): Promise<void> {
  const startedAt = performance.now();
  return new Promise((resolve) => {
    const poll = () => {
      if (isDone() || performance.now() - startedAt >= seconds() * 1000) resolve();
      else setTimeout(poll, POLL_INTERVAL_MS);
    };
    poll();
  });
}
