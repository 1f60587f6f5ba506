/** Helpers for testing lumesh-client with ws:// addresses. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Lumesh } from 'lumesh-client';
import type { Test } from 'tap';
import { DurableCluster } from '../processes/durable-cluster.js';
import { until } from '../support/until.js';
import { JAVASCRIPT_DRIVER } from './driver.js';

/** Records the publishes that this process sends over WebSockets, and its warnings, until the test ends. */
export function watchSockets(t: Test) {
  const sent: { socket: WebSocket; data: unknown }[] = [];
  const warnings: string[] = [];
  const [{ send }, { warn }] = [WebSocket.prototype, console];
  WebSocket.prototype.send = function (text) {
    if (text !== 'ping') sent.push({ socket: this, data: JSON.parse(text).params.data });
    send.call(this, text);
  };
  console.warn = (text) => warnings.push(text);
  t.teardown(() => {
    WebSocket.prototype.send = send;
    console.warn = warn;
  });
  return {
    sent,
    warnings,
    carried: (data: unknown): boolean => sent.some((one) => one.data === data),
    /** Publishes until the client uses a socket other than `old`, and resolves with that socket. */
    async open(client: Lumesh, old?: WebSocket): Promise<WebSocket> {
      let socket: WebSocket | undefined;
      await until(async () => {
        const { length } = sent;
        const published = client.publish('warm-up', '');
        socket = sent[length]?.socket;
        await published;
        return socket !== undefined && socket !== old;
      }, 'a socket is open');
      return socket!;
    },
  };
}

/** Stops the wall clock, by which the client judges its sockets. The returned function advances it. */
export function stopWallClock(t: Test): (ms: number) => void {
  const { now } = Date;
  let time = now();
  Date.now = () => time;
  t.teardown(() => {
    Date.now = now;
  });
  return (ms) => {
    time += ms;
  };
}

/** Checks that an open socket does not keep a process running. */
export async function checkScriptExits(t: Test, [program, ...args]: readonly string[], { freezesNode }): Promise<void> {
  const cluster = new DurableCluster(t, ['storage.bootstrap=1']);
  await cluster.start(await cluster.add(1));
  const [node] = cluster.nodes;
  const child = spawn(program, [...args, JAVASCRIPT_DRIVER, 'socket'], { stdio: ['pipe', 'pipe', 'inherit'] });
  t.teardown(() => void child.kill('SIGKILL'));
  const run = async (operation: string, args = {}) => {
    child.stdin.write(`${JSON.stringify({ operation, args })}\n`);
    return JSON.parse(String(await once(child.stdout, 'data'))).result;
  };
  await run('connect', { url: `ws://${node.addresses.api}` });
  t.equal(await run('socketPublishes'), 1);
  if (freezesNode) node.signal('SIGSTOP');
  child.stdin.end();
  await until(() => child.exitCode !== null, 'the script exits');
  t.equal(child.exitCode, 0);
}
