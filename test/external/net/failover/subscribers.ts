/** The subscribers of the manual. Each kind returns a function that stops it. */
import type { ClientReadableStream } from '@grpc/grpc-js';
import { Centrifuge, UnauthorizedError } from 'centrifuge';
import { EventSource } from 'eventsource';
import { WebSocket } from 'ws';
import { codeBlock, replaced } from '../manual.js';
import { connectGrpc, loginAs } from './grpc.js';
import type { Progress } from './progress.js';

export interface Subscription {
  readonly host: string;
  readonly channel: string;
  readonly user: string;
  readonly token: string;
  readonly progress: Progress;
  /** Called whenever the subscription has been confirmed. */
  onSubscribed(): void;
}

/** Runs a sample of a document in docs/. `globals` are the names that a page would define. */
function runSample(
  document: string,
  parts: readonly string[],
  { host, channel, progress }: Subscription,
  globals: object,
): void {
  const sample = parts
    .map((part) => codeBlock(document, 'js', part))
    .join('')
    .replace(/^import .*$/gm, '');
  const code = replaced(replaced(sample, 's://chat.example.com', `://${host}`), 'room.1', channel);
  const all = { show: (data) => progress.add(data), reloadState: () => progress.problems.push('reload'), ...globals };
  new Function(...Object.keys(all), code)(...Object.values(all));
}

function centrifugeJs(subscription: Subscription): () => void {
  let client: Centrifuge;
  let isFirst = true;
  runSample('clients.md', ['new Centrifuge'], subscription, {
    UnauthorizedError,
    Centrifuge: class extends Centrifuge {
      constructor(url, options) {
        super(url, { ...options, websocket: WebSocket });
        client = this;
      }
    },
    fetch: async () => new Response(subscription.token),
    // The first subscribe has nothing to recover, so the page loads its state.
    reloadState() {
      if (isFirst) subscription.onSubscribed();
      else subscription.progress.problems.push('reload');
      isFirst = false;
    },
  });
  return () => client.disconnect();
}

function sse(subscription: Subscription): () => void {
  let source: EventSource;
  let isStopped = false;
  const page = { addEventListener() {} };
  runSample('sse.md', ['function follow', 'sse?channel=room.1'], subscription, {
    ...page,
    window: page,
    EventSource: class extends EventSource {
      constructor(url) {
        super(`${url}&token=${subscription.token}`);
        this.addEventListener('ready', subscription.onSubscribed);
        source = this;
      }
    },
    setTimeout: (callback, ms, ...args) => setTimeout(() => isStopped || callback(...args), ms).unref(),
  });
  return () => {
    isStopped = true;
    source.close();
  };
}

/** Follows the advice in docs/api-proxies.md. The channel named `user` only lets the test find the subscriber's node. */
function grpcSubscribe({ host, channel, user, progress, onSubscribed }: Subscription): () => void {
  const client = connectGrpc(host);
  const since = {};
  let call: ClientReadableStream<unknown>;
  let timer: NodeJS.Timeout;
  const subscribe = () => {
    const request = { channels: [channel, user], since, positions: true, heartbeat_seconds: 10 };
    call = client.Subscribe(request, loginAs('admin')).on('metadata', onSubscribed);
    timer = setTimeout(() => call.cancel(), 25_000);
    call.on('data', ({ channel: source, data, position, began, gap }) => {
      timer.refresh();
      // Heartbeats, and the gaps of channels without history, have no channel.
      if (source !== channel) return;
      if (gap || began?.reason) progress.problems.push(began?.reason ?? 'gap');
      if (began || position) since[channel] = began?.position ?? position;
      if (position && !began) progress.add(String(data));
    });
    call.on('error', () => {
      clearTimeout(timer);
      timer = setTimeout(subscribe, 1000);
    });
  };
  subscribe();
  return () => {
    clearTimeout(timer);
    call.removeAllListeners('error').on('error', () => {});
    call.cancel();
    client.close();
  };
}

export const SUBSCRIBERS = { 'centrifuge-js': centrifugeJs, SSE: sse, 'gRPC `Subscribe`': grpcSubscribe };
