/** The node and the request that the programs in this folder have in common. */
export const LIBRARY = new URL('../../../../dist/index.js', import.meta.url);

export const SETTINGS = {
  cluster: { port: 0 },
  api: { port: 0, grpcPort: 0, redisPort: 0 },
  servers: [{ port: 0, bind: '127.0.0.1' }],
  drainSeconds: 0,
};

/** Opens an SSE stream with a cookie that exceeds the default limit of uWebSockets.js, and leaves it open. */
export async function statusWithLargeCookie({ addresses }) {
  const headers = { cookie: `session=${'x'.repeat(5000)}` };
  return (await fetch(`http://${addresses.clients[0]}/sse?channel=news`, { headers })).status;
}
