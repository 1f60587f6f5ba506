/** A round-robin TCP load balancer without health checks. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import type { Test } from 'tap';

/** Returns the settings that make it the nodes' witness. It closes all connections while there are no targets. */
export async function startLoadBalancer(t: Test, targets: () => readonly string[]): Promise<string[]> {
  let count = 0;
  const server = createServer((socket) => {
    const addresses = targets();
    if (addresses.length === 0) return void socket.destroy();
    const [host, port] = addresses[count++ % addresses.length].split(':');
    pipeline(socket, connect(Number(port), host), socket, () => {});
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  return [
    'cluster.secret=a-secret-for-tests-that-has-more-than-32-bytes',
    `cluster.witnessUrl=http://127.0.0.1:${server.address().port}/readyz`,
  ];
}
