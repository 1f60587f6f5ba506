/**
 * The cost of a publish through each version of the API, and of HTTP publishes right after a start. The systems take
 * turns with equal numbers of requests, so that a change in the machine's speed affects all of them alike.
 */
import { connect } from 'node:net';
import { RawClient, textFrame } from '../clients/websocket.mjs';
import { subscribers } from '../lib/api-load.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { CENTRIFUGO, LUMESH } from '../systems/index.mjs';
import { earlierRelease } from '../systems/release.mjs';

const CONNECTIONS = 64;
const CHANNEL = 'user1001';
const DATA = 'x'.repeat(64);
const HTTP_TURN = 500;
const WEBSOCKET_TURN = 5000;
const WEBSOCKET_WINDOW = 250;

/** Returns a publisher whose `turn` sends HTTP_TURN requests, with one in flight on each connection. */
function httpPublisher(port, path) {
  const body = JSON.stringify({ channel: CHANNEL, data: DATA });
  const request = Buffer.from(
    `POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
  let state;
  const sockets = Array.from({ length: CONNECTIONS }, () => {
    const socket = connect(port, '127.0.0.1').setNoDelay(true);
    return socket.on('data', (bytes) => {
      if (!bytes.includes('"delivered":2') && !bytes.includes('{"result":{}}'))
        throw new Error(`unexpected answer: ${bytes}`);
      if (state.unsent-- > 0) socket.write(request);
      if (--state.unanswered === 0) state.resolve(HTTP_TURN);
    });
  });
  return {
    turn: () =>
      new Promise((resolve) => {
        state = { unsent: HTTP_TURN - CONNECTIONS, unanswered: HTTP_TURN, resolve };
        for (const socket of sockets) socket.write(request);
      }),
    close: () => sockets.forEach((socket) => void socket.destroy()),
  };
}

/** Returns a publisher whose `turn` sends WEBSOCKET_TURN requests on one connection, a window at a time. */
async function webSocketPublisher(port, path, requestOf, success) {
  const client = await RawClient.open({ port, path });
  const window = Buffer.concat(
    Array.from({ length: WEBSOCKET_WINDOW }, (_, id) => textFrame(JSON.stringify(requestOf(id)))),
  );
  const turn = () =>
    new Promise((resolve) => {
      let answered = 0;
      client.onMessage = (_client, buffer, start, end) => {
        if (!buffer.latin1Slice(start, end).includes(success)) throw new Error(buffer.latin1Slice(start, end));
        if (++answered === WEBSOCKET_TURN) resolve(answered);
        else if (answered % WEBSOCKET_WINDOW === 0) client.write(window);
      };
      client.write(window);
    });
  return { turn, close: () => client.close() };
}

/** Resolves with the CPU µs per publish of each contender, which is `{ system, publisher }`. */
async function takeTurns(contenders, turns) {
  const tallies = contenders.map((contender) => ({ ...contender, cpu: 0, count: 0 }));
  for (let turn = 0; turn < (quick ? 1 : turns); turn++) {
    for (const tally of turn % 2 === 0 ? tallies : tallies.toReversed()) {
      const before = cpuOf(tally.system.servers);
      tally.count += await tally.publisher.turn();
      tally.cpu += cpuOf(tally.system.servers) - before;
    }
  }
  return tallies.map(({ cpu, count }) => cpu / count);
}

/** Starts three nodes, of which the second and the third have a subscriber. */
async function withAudience(start) {
  const system = await start(3);
  const audiences = [await subscribers(system, CHANNEL, 1, 1), await subscribers(system, CHANNEL, 1, 2)];
  return {
    ...system,
    async finish(publishes) {
      for (const audience of audiences) await audience.close(publishes);
      await system.stop();
    },
  };
}

/** Counts the publishes of all turns, so that the deliveries can be checked. */
function counted(publisher, total) {
  const turn = async () => {
    const count = await publisher.turn();
    total.count += count;
    return count;
  };
  return { ...publisher, turn };
}

/** Both versions publish to the same cluster. */
async function compareVersions([start]) {
  const system = await withAudience(start);
  const [port] = system.apis;
  const total = { count: 0 };
  const measure = async (publishers, warmUpTurns, turns) => {
    const contenders = publishers.map((publisher) => ({ system, publisher: counted(publisher, total) }));
    await takeTurns(contenders, warmUpTurns);
    const costs = await takeTurns(contenders, turns);
    for (const publisher of publishers) publisher.close();
    return costs;
  };
  const http = await measure([httpPublisher(port, '/v2/publish'), httpPublisher(port, '/v1/publish')], 30, 50);
  const current = (id) => ({ jsonrpc: '2.0', method: 'publish', params: { channel: CHANNEL, data: DATA }, id });
  const former = (i) => ({ m: 'mesh.publish', p: { c: CHANNEL, d: DATA }, i });
  const sockets = [
    await webSocketPublisher(port, '/ws/v2', current, '"delivered":2'),
    await webSocketPublisher(port, '/ws/v1', former, '"s":2'),
  ];
  const webSocket = await measure(sockets, 4, 14);
  await system.finish(total.count);
  return [0, 1].map((i) => ({ http: http[i], webSocket: webSocket[i] }));
}

/** Every system gets the path of version 1, which 0.4.0 also has. */
async function compareStarts(starts) {
  const contenders = [];
  for (const start of starts) {
    const system = await withAudience(start);
    const total = { count: 0 };
    const publisher = httpPublisher(system.apis[0], system.name === CENTRIFUGO.name ? '/api/publish' : '/v1/publish');
    contenders.push({ system, total, publisher: counted(publisher, total) });
  }
  const [first, next] = [await takeTurns(contenders, 20), await takeTurns(contenders, 40)];
  for (const { system, total, publisher } of contenders) {
    publisher.close();
    await system.finish(total.count);
  }
  return contenders.map((_, i) => ({ first: first[i], next: next[i] }));
}

const VERSION_1 = { ...LUMESH, name: 'Version 1' };
const PREVIOUS = earlierRelease('0.4.0', LUMESH);
const aim = (limit, { name }) => ({ aim: { limit, of: name } });

export const API_COST = {
  'api-versions': {
    title: 'Versions of the API',
    description:
      'Versions 2 and 1 publish in turns to the same three nodes, over 64 HTTP connections and over one WebSocket connection.',
    systems: [LUMESH, VERSION_1],
    metrics: {
      http: lower('CPU µs per HTTP publish', aim(1.1, VERSION_1)),
      webSocket: lower('CPU µs per WebSocket publish', aim(1.2, VERSION_1)),
    },
    runTogether: compareVersions,
  },
  'http-publish-start': {
    title: 'HTTP publish after a start',
    description: 'The workload of `http-publish` without a warm-up, so that it includes the work of the JIT compiler.',
    systems: [LUMESH, PREVIOUS, CENTRIFUGO],
    metrics: {
      first: lower('CPU µs per request, first 10,000', aim(1, PREVIOUS)),
      next: lower('CPU µs per request, next 20,000', aim(1, PREVIOUS)),
    },
    runTogether: compareStarts,
  },
};
