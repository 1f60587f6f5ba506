/** Adds network delay between servers. The proxies have their own process, so a busy load generator does not slow them. */
import { freePort, startScript } from './process.mjs';

const PROXY = new URL('../servers/delay-proxy.mjs', import.meta.url);

/** Resolves with `ports` that lead to `targets` with an added round trip. Without a delay, they are the targets. */
export async function atDistance(targets, roundTripMs = 0) {
  if (roundTripMs === 0) return { ports: targets, stop: async () => {} };
  const ports = await Promise.all(targets.map(freePort));
  const { server } = await startScript(PROXY, [roundTripMs, ...ports.map((port, i) => `${port}:${targets[i]}`)]);
  return { ports, stop: () => server.stop() };
}
