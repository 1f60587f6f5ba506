/** Subscribers and load generators for the API scenarios. */
import { connect } from 'node:net';
import { RawClient } from '../clients/websocket.mjs';
import { sleep, until } from './fanout.mjs';

/** Timeout for in-flight messages at the end of a run. */
const WAIT_MS = 10_000;

/** Measures the growth of `count()` per second and per CPU second of `server`. */
export async function measureLoad(server, seconds, count) {
  const [before, cpu, start] = [count(), server.cpu(), performance.now()];
  await sleep(seconds * 1000);
  const done = count() - before;
  const elapsed = (performance.now() - start) / 1000;
  return { perSecond: done / elapsed, perCpuSecond: (done / (server.cpu() - cpu)) * 1e6 };
}

/** Subscribes `count` clients. `close(publishes)` verifies the number of deliveries. */
export async function subscribers(system, channel, count, node = 0) {
  let received = 0;
  const clients = [];
  for (let i = 0; i < count; i++) {
    const client = await RawClient.open(system.address(node));
    await system.subscribe(client, channel);
    client.listen(() => received++);
    clients.push(client);
  }
  const close = async (publishes) => {
    const owed = count * publishes;
    await until(() => received >= owed, WAIT_MS);
    if (received !== owed) throw new Error(`expected ${owed} deliveries, received ${received}`);
    for (const client of clients) client.close();
  };
  return { close };
}

/** Stops a load, waits for pending responses and returns the total number of responses. */
export async function finish(load) {
  load.stopped = true;
  await until(() => load.inFlight() === 0, WAIT_MS);
  if (load.inFlight() > 0) throw new Error(`${load.inFlight()} publishes were never answered`);
  load.close();
  return load.count();
}

const postRequest = (path, body, headers = '') =>
  Buffer.from(
    `POST ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  );

/** Returns a function that sends the request on a new connection, and rejects unless the response ends with `ending`. */
export function connectingCaller(port, body, ending, path) {
  const request = postRequest(path, body, 'Connection: close\r\n');
  return () =>
    new Promise((resolve, reject) => {
      let response = '';
      const socket = connect(port, '127.0.0.1', () => socket.write(request));
      socket.on('error', reject).on('data', (bytes) => {
        response += bytes;
      });
      socket.on('end', () => {
        socket.destroy();
        if (response.endsWith(ending)) resolve();
        else reject(new Error(`unexpected answer: ${response}`));
      });
    });
}

/**
 * Keeps one request in flight on each HTTP connection. Every response must end with `ending`. Stop it with `finish`.
 */
export function httpLoad(port, body, ending, connections, path) {
  const request = postRequest(path, body);
  const expected = Buffer.from(ending);
  let answered = 0;
  let sent = 0;
  const load = { stopped: false, count: () => answered, inFlight: () => sent - answered };
  const ask = (socket) => {
    if (load.stopped) return;
    socket.write(request);
    sent++;
  };
  const sockets = Array.from({ length: connections }, () => {
    const socket = connect(port, '127.0.0.1', () => ask(socket));
    socket.setNoDelay(true);
    socket.on('data', (bytes) => {
      if (!bytes.subarray(-expected.length).equals(expected)) throw new Error(`unexpected answer: ${bytes}`);
      answered++;
      ask(socket);
    });
    return socket;
  });
  load.close = () => sockets.forEach((socket) => void socket.destroy());
  return load;
}
