/**
 * How a node goes: readiness turns to 503 at once; for a while everything still works, new clients included, because load balancers
 * take their time to hear of it; then the mesh leaves, closing the clients on the way (docs/routing.md rule 18) and letting their scripts
 * say goodbye. What is left can be taken down at once.
 */
import type { NodeParts } from './build.js';

const LOOK_MS = 50;

export async function leave(parts: NodeParts): Promise<void> {
  const { config, log, mesh, api, gateway, state } = parts;
  state.leaving = true;
  const { drainSeconds, acceptWhileDrainingSeconds } = config;
  log.info('leaving the mesh', {
    event: 'leaving',
    drainSeconds,
    acceptWhileDrainingSeconds,
    connections: gateway.count(),
  });
  // Its name was taken: its clients hear nothing any more, and the mesh needs no goodbye.
  const isOver = mesh.phase === 'left';
  if (state.open && !isOver) await waitUntil(() => config.acceptWhileDrainingSeconds);
  api.drain();
  const closeClients = async (seconds: number): Promise<void> => {
    await gateway.drain(seconds, api.stopAdapters());
    await waitForCloseCallbacks(parts);
  };
  if (isOver) await closeClients(0);
  else
    await new Promise<void>((resolve) =>
      mesh.leave((drained) => void closeClients(config.drainSeconds).then(drained), resolve),
    );
}

/** The clients are gone; what their scripts still have to say about it, to Redis, a back end or the mesh, takes its time. */
async function waitForCloseCallbacks({ config, log, scripts }: NodeParts): Promise<void> {
  const left = () => scripts.reduce((sum, script) => sum + script.stats().connections, 0);
  await waitUntil(
    () => config.lua.farewellSeconds,
    () => left() === 0,
  );
  const clients = left();
  if (clients > 0) log.warn('callbacks of clients that are gone still waited and were given up', { clients });
}

/** Until so many seconds are over, as they are set meanwhile, or there is nothing more to wait for. */
function waitUntil(seconds: () => number, isOver = () => false): Promise<void> {
  const begun = performance.now();
  return new Promise((resolve) => {
    const look = () => {
      if (isOver() || performance.now() - begun >= seconds() * 1000) resolve();
      else setTimeout(look, LOOK_MS);
    };
    look();
  });
}
