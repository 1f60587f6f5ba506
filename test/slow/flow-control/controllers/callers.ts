/** The backends that publish to a `ModelNode`. */
import type { ModelConnection, ModelNode } from './model-node.js';
import { replace, type Timers } from './simulated-time.js';

const { Transport } = await import(new URL('../../../../clients/typescript/dist/transport.js', import.meta.url).href);

/** Resolves with true if the publish was confirmed. */
export type Publish = (channel: string) => Promise<boolean>;

/** Opens a connection for each publish and never retries, as PHP and nginx do. */
export function oneShotCaller(node: ModelNode, timers: Timers, timeoutMs: number): Publish {
  return (channel) =>
    new Promise((resolve) => {
      const finish = (isConfirmed: boolean): void => {
        connection.hasLeft = true;
        resolve(isConfirmed);
      };
      const connection: ModelConnection = {
        hasLeft: false,
        onStarted: () => node.publish(connection, channel, (error) => finish(error === undefined)),
        onReset: () => finish(false),
      };
      timers.after(timeoutMs, () => finish(false));
      node.connect(connection);
    });
}

/** The transport of lumesh-client with a `ws://` address. Only the global `fetch` and `WebSocket` are models. */
export function socketClient(node: ModelNode) {
  const sent = { http: 0, socket: 0 };
  const restore = replace(globalThis, { fetch: modelFetch(node, sent), WebSocket: modelWebSocket(node, sent) });
  const transport = new Transport({ url: 'ws://127.0.0.1:6789' });
  const publish: Publish = (channel) =>
    transport
      .retry({ isRepeatable: true }, (send) => send('publish', JSON.stringify({ channel })))
      .then(
        () => true,
        (error) => (error.name === 'LumeshError' ? false : Promise.reject(error)),
      );
  return { publish, sent, congestion: transport.congestion, restore };
}

function modelFetch(node: ModelNode, sent: { http: number }) {
  const idle: ModelConnection[] = [];
  return (_url: string, { body, signal }) =>
    new Promise((resolve, reject) => {
      sent.http++;
      const respond = (error?: object): void => {
        if (!connection.hasLeft) idle.push(connection);
        resolve({ status: error ? 429 : 200, headers: new Map(), text: async () => JSON.stringify({ error }) });
      };
      const send = (): void => node.publish(connection, JSON.parse(body).channel, respond);
      const fail = (): void => {
        connection.hasLeft = true;
        reject(new Error('the connection was closed'));
      };
      const reused = idle.pop();
      const connection = reused ?? { hasLeft: false, onStarted: send, onReset: fail };
      signal.addEventListener('abort', fail);
      if (reused) send();
      else node.connect(connection);
    });
}

function modelWebSocket(node: ModelNode, sent: { socket: number }) {
  return class {
    readonly OPEN = 1;
    readyState = 0;
    hasLeft = false;
    declare onopen: () => void;
    declare onerror: () => void;
    declare onmessage: (event: { data: string }) => void;

    constructor() {
      node.connect(this);
    }

    readonly onStarted = (): void => {
      this.readyState = this.OPEN;
      this.onopen();
    };
    readonly onReset = (): void => this.onerror();

    send(text: string): void {
      if (text === 'ping') return node.receive(0, () => this.onmessage({ data: 'pong' }));
      sent.socket++;
      const { id, params } = JSON.parse(text);
      node.publish(this, params.channel, (data) =>
        this.onmessage({ data: JSON.stringify(data ? { id, error: { code: -32000, data } } : { id, result: {} }) }),
      );
    }

    close(): void {
      this.hasLeft = true;
    }
  };
}
