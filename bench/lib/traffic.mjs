/** Client traffic for the default Lua script. */
import { frame, RawClient, textFrame } from '../clients/websocket.mjs';
import { sleep, until } from './fanout.mjs';

const PING = frame(Buffer.from('{"op":"ping"}'));
/** Messages per write. With one, the benchmark process would be the bottleneck. */
const BURST = 8;
const BODY = 'x'.repeat(64);

/** Opens a client that counts and times its responses, which arrive in order. */
export async function openTrafficClient(system, node) {
  const client = await RawClient.open(system.address(node));
  const sent = [];
  let head = 0;
  const state = { answered: 0, times: [], messages: 0, close: () => client.close() };
  client.listen((_client, buffer, start, end) => {
    // Responses are JSON objects, and published payloads are not.
    if (buffer[start] !== 123) {
      state.messages++;
      return;
    }
    if (buffer.latin1Slice(start, end).includes('"error"')) throw new Error(buffer.latin1Slice(start, end));
    state.answered++;
    state.times.push(performance.now() - sent[head]);
    head++;
    if (head > 4096) {
      sent.splice(0, head);
      head = 0;
    }
  });
  const send = (frames) => {
    const now = performance.now();
    for (let i = 0; i < frames.length; i++) sent.push(now);
    client.write(frames.length === 1 ? frames[0] : Buffer.concat(frames));
  };
  state.send = send;
  state.subscribe = (channel) => send([textFrame(`{"op":"subscribe","channel":"${channel}"}`)]);
  state.inFlight = () => sent.length - head;
  return state;
}

/** Returns a ping, or a publish for every tenth message. */
function message(number, channels) {
  if (number % 10 !== 9) return PING;
  const channel = Math.floor(Math.random() * channels);
  return textFrame(`{"op":"publish","channel":"t${channel}","data":"${BODY}"}`);
}

/** Sends `rate` messages per second across the clients, and returns the response rate and latency. */
export async function sendTraffic(clients, { rate, seconds, channels }) {
  const before = clients.reduce((sum, { answered }) => sum + answered, 0);
  for (const client of clients) client.times.length = 0;
  const began = performance.now();
  let sent = 0;
  let bursts = 0;
  const total = rate * seconds;
  while (sent < total) {
    const due = Math.min(total, Math.floor(((performance.now() - began) * rate) / 1000));
    while (due - sent >= BURST || (due === total && sent < total)) {
      const frames = [];
      for (let i = Math.min(BURST, total - sent); i > 0; i--) frames.push(message(sent++, channels));
      clients[bursts++ % clients.length].send(frames);
    }
    await sleep(2);
  }
  const elapsed = (performance.now() - began) / 1000;
  const answered = () => clients.reduce((sum, client) => sum + client.answered, 0) - before;
  const inTime = answered();
  await until(() => answered() >= total, 10_000);
  if (answered() !== total) throw new Error(`${total - answered()} messages were never answered`);
  const times = Float64Array.from(clients.flatMap((client) => client.times)).sort();
  return {
    'answers/s': inTime / elapsed,
    'p50 ms': times[Math.floor(times.length * 0.5)],
    'p99 ms': times[Math.floor(times.length * 0.99)],
  };
}

/** Waits for all pending responses. */
export async function awaitResponses(clients) {
  await until(() => clients.every((client) => client.inFlight() === 0), 10_000);
}
