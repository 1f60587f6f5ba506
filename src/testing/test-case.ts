/** One running test: its cluster, its clients and the operations that test-api.lua calls. */
import { isUtf8 } from 'node:buffer';
import { setTimeout as delay, setImmediate } from 'node:timers/promises';
import * as z from 'zod';
import type { Loaded } from '../config/load.js';
import { validateChannelName } from '../core/channel-name.js';
import { signClientToken } from '../node/client-token.js';
import type { RunningNode } from '../node/running-node.js';
import type { NodeLog } from '../observability/log.js';
import { withTimeout } from '../runtime/with-timeout.js';
import { TcpClient, type TestClient, WebSocketClient } from './client.js';
import { LOOPBACK, TestCluster } from './cluster.js';

/**
 * The number of consecutive round trips without activity after which nothing is in flight. The longest path of a message is
 * client, its node, history leader, replica, leader, subscriber's node and client, and each round trip covers at least one step.
 */
const QUIET_ROUNDS = 6;
const TOKEN_TTL_SECONDS = 3600;
const MAX_LOG_LINES = 50;

const position = z.number().int().min(1).default(1);
const claims = z.record(z.string(), z.unknown()).optional();
const TOKEN = z.strictObject({ user: z.string().optional(), claims, listener: position });
const CONNECT = TOKEN.extend({
  node: position,
  token: z.string().optional(),
  path: z.string().startsWith('/').optional(),
  headers: z.record(z.string(), z.string()).optional(),
  protocols: z.array(z.string()).optional(),
});
const PUBLISH = z.strictObject({ node: position, type: z.enum(['text', 'binary']).default('text') });

/** Validates the options table of a Lua call. */
export function parseOptions<T extends z.ZodObject>(schema: T, given: unknown): z.output<T> {
  const { data, error } = schema.safeParse(given ?? {});
  if (error === undefined) return data;
  const [issue] = error.issues;
  if (issue.code === 'unrecognized_keys')
    throw new Error(`unknown option "${issue.keys[0]}"; expected one of ${Object.keys(schema.shape).join(', ')}`);
  throw new Error(
    `invalid ${issue.path.length > 0 ? `option "${issue.path.join('.')}"` : 'options'}: ${issue.message}`,
  );
}

export class TestCase {
  /** The latest lines that the nodes logged while the test ran. */
  readonly logLines: string[] = [];
  /** The first error that a script of the application raised. */
  scriptError: string | null = null;
  private readonly cluster: TestCluster;
  private readonly clients: TestClient[] = [];
  private state: 'starting' | 'running' | 'stopped' = 'starting';
  /** Resumes the operation that is waiting. A test runs one operation at a time. */
  private wake: () => void = () => undefined;

  constructor(
    loaded: Loaded,
    private readonly timeoutSeconds: number,
  ) {
    this.cluster = new TestCluster(loaded, (id) => this.createLog(id));
  }

  async start(nodes: number): Promise<void> {
    for (let i = 0; i < nodes; i++) await this.cluster.addNode();
    this.state = 'running';
  }

  /** Disconnects the clients and stops the cluster. Pending messages and `on_close` are handled first, so that their errors count. */
  async stop(): Promise<void> {
    const deadline = performance.now() + this.timeoutSeconds * 1000;
    await withTimeout(this.timeoutSeconds * 1000, (done) => {
      void Promise.all(this.clients.map((client) => client.flush())).then(done);
    });
    for (const client of this.clients) client.destroy();
    while (this.cluster.total('connections') > 0 && performance.now() < deadline) await delay(1);
    this.state = 'stopped';
    await this.cluster.close();
  }

  token(given: unknown): Promise<string> {
    const { listener, ...request } = parseOptions(TOKEN, given);
    return signClientToken(this.cluster.config, { ...request, listener: listener - 1, ttlSeconds: TOKEN_TTL_SECONDS });
  }

  /** Returns the new client's index, or the reason why it could not connect. */
  async connect(given: unknown): Promise<{ readonly id: number; readonly isTcp: boolean } | TestClient['closed']> {
    const client = await this.createClient(parseOptions(CONNECT, given));
    const id = this.clients.push(client) - 1;
    const outcome = await this.until(() =>
      client.isOpen ? { id, isTcp: client instanceof TcpClient } : (client.closed ?? undefined),
    );
    return outcome ?? { reason: `no response within ${this.timeoutSeconds} s` };
  }

  /** Returns the number of subscribers that received the message. */
  publish(channel: string, data: Buffer, given: unknown): Promise<number> {
    const { node, type } = parseOptions(PUBLISH, given);
    const { mesh } = this.node(node);
    if (type === 'text' && !isUtf8(data))
      throw new Error('cannot publish invalid UTF-8 as text; pass { type = "binary" }');
    return new Promise((resolve, reject) => {
      const fail = (cause: string) => reject(new Error(`cannot publish: ${cause}`));
      const refused =
        validateChannelName(channel) ??
        mesh.publish(channel, data, type === 'binary', ({ success, problem }) =>
          problem ? fail(problem) : resolve(success),
        )?.text;
      if (refused !== undefined) fail(refused);
    });
  }

  send(id: number, data: Buffer, binary: boolean): { readonly closed: TestClient['closed'] } {
    const client = this.clients[id];
    if (client.closed === null) client.send(data, binary);
    return { closed: client.closed };
  }

  /** Waits for the next message. If there is none, returns the close status or the timeout, and any incomplete TCP data. */
  async receive(id: number, length?: number): Promise<object> {
    const client = this.clients[id];
    const message = await this.until(() => client.take(length) ?? (client.closed ? null : undefined));
    return message ?? { closed: client.closed, timeout: this.timeoutSeconds, unread: client.peek()?.data };
  }

  /** Waits until the connection has closed. With `initiate`, the client closes it and the script's on_close runs. */
  async awaitClose(id: number, initiate: boolean): Promise<object> {
    const client = this.clients[id];
    if (initiate) client.close();
    await this.until(() => client.closed ?? undefined);
    if (initiate) await this.settle();
    return { closed: client.closed, timeout: this.timeoutSeconds };
  }

  /** Returns the client's first unread message and its close status once nothing is in flight. */
  async unread(id: number): Promise<object> {
    const client = this.clients[id];
    if (!(await this.settle()))
      throw new Error(
        `cannot tell whether a message will arrive: a callback is still running or messages are still flowing after ${this.timeoutSeconds} s`,
      );
    return { closed: client.closed, unread: client.peek()?.data };
  }

  /** Waits until no callback is running and no message is in flight. Returns false after the timeout. */
  private async settle(): Promise<boolean> {
    const { cluster, clients } = this;
    const activity = () => clients.reduce((sum, { received }) => sum + received, cluster.total('callbacks'));
    let quietRounds = 0;
    let isWanted = true;
    const probe = async (): Promise<void> => {
      while (isWanted && quietRounds < QUIET_ROUNDS) {
        const before = activity();
        // Only the first and last steps involve the clients, and a node limits the rate of pings.
        const flushed = quietRounds === 0 || quietRounds === QUIET_ROUNDS - 1 ? clients : [];
        await Promise.all([setImmediate(), cluster.roundTrip(), ...flushed.map((client) => client.flush())]);
        const wasSuspended = cluster.total('waiting') > 0;
        while (isWanted && cluster.total('waiting') > 0) await delay(1);
        quietRounds = wasSuspended || activity() !== before ? 0 : quietRounds + 1;
      }
      if (isWanted) this.wake();
    };
    void probe();
    try {
      return (await this.until(() => quietRounds === QUIET_ROUNDS || undefined)) ?? false;
    } finally {
      isWanted = false;
    }
  }

  /** Returns the first defined result of `check`, or undefined after the timeout. Throws if a script has failed. */
  private async until<T>(check: () => T | undefined): Promise<T | undefined> {
    let isExpired = false;
    const timer = setTimeout(() => {
      isExpired = true;
      this.wake();
    }, this.timeoutSeconds * 1000);
    try {
      for (;;) {
        if (this.scriptError !== null) throw new Error(this.scriptError);
        const result = check();
        if (result !== undefined || isExpired) return result;
        await new Promise<void>((resolve) => {
          this.wake = resolve;
        });
      }
    } finally {
      clearTimeout(timer);
    }
  }

  private node(number: number): RunningNode {
    const node = this.cluster.nodes[number - 1];
    if (node === undefined)
      throw new Error(`node ${number} does not exist; give the test the option { nodes = ${number} }`);
    return node;
  }

  private async createClient({ node, listener, ...options }: z.output<typeof CONNECT>): Promise<TestClient> {
    const address = this.node(node).addresses.clients[listener - 1];
    if (address === undefined)
      throw new Error(
        `listener ${listener} is not open; set "listener" to the number of an entry in servers, counting from 1`,
      );
    const port = Number(address.split(':').at(-1));
    const server = this.cluster.config.servers[listener - 1];
    const onChange = () => this.wake();
    const { user, claims } = options;
    const needsToken = user !== undefined || claims !== undefined;
    if (server.protocol !== 'websocket' && (needsToken || options.token !== undefined))
      throw new Error(`listener ${listener} takes no token in the URL; send t:token { user = … } in its login message`);
    if (needsToken && options.token !== undefined) throw new Error('set either token, or user and claims');
    if (server.protocol === 'socket') {
      const [other] = Object.keys(options);
      if (other !== undefined) throw new Error(`the option "${other}" does not apply to a TCP listener`);
      return new TcpClient(port, onChange);
    }
    const isCentrifugo = server.protocol === 'centrifuge';
    const prefix = String(server.options.find(({ name }) => name === 'path')?.value ?? '/');
    const path = options.path ?? (isCentrifugo ? `${prefix.replace(/\/$/, '')}/connection/websocket` : prefix);
    const token = needsToken ? await this.token({ user, claims, listener }) : options.token;
    const query = token === undefined ? '' : `${path.includes('?') ? '&' : '?'}token=${encodeURIComponent(token)}`;
    const url = `ws://${LOOPBACK}:${port}${path}${query}`;
    return new WebSocketClient(url, { ...options, splitLines: isCentrifugo }, onChange);
  }

  private createLog(nodeId: string): NodeLog {
    const write = (message: string, fields: Readonly<Record<string, unknown>> = {}): void => {
      if (fields.event === 'script_failed' && this.state !== 'stopped') {
        this.scriptError ??= `script error in ${fields.callback}: ${String(fields.error).split('\nstack traceback:')[0]}`;
        this.wake();
      }
      if (this.state !== 'running') return;
      this.logLines.push(`${nodeId}: ${message}${fields.error === undefined ? '' : `: ${fields.error}`}`);
      if (this.logLines.length > MAX_LOG_LINES) this.logLines.shift();
    };
    return { debug: () => undefined, info: write, warn: write, error: write, change: () => undefined };
  }
}
