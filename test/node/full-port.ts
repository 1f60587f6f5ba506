/** Occupies all connections of a port. */
import { once } from 'node:events';
import { connect } from 'node:net';

/** Opens idle connections until the node closes one of them. Returns them in order, and closes them when the test ends. */
export async function fillPort(t, address: string) {
  const [host, port] = address.split(':');
  const sockets = [];
  t.teardown(() => sockets.map((socket) => socket.destroy()));
  while (!sockets.some((socket) => socket.destroyed)) {
    const socket = connect(Number(port), host).on('error', () => {});
    sockets.push(socket.resume());
    await once(socket, 'connect').catch((error) => {
      if (error.code !== 'ECONNRESET') throw error;
    });
  }
  return sockets;
}
