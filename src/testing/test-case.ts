/** One running test: its cluster, its clients and the operations that test-api.lua calls. */
import { isUtf8 } from 'node:buffer';
import { setTimeout as delay } from 'node:timers/promises';
import type * as z from 'zod';
import type { Loaded } from '../config/load.js';
import type { ServerConfig } from '../config/schema.js';
import { validateChannelName } from '../core/channels/channel-name.js';
import { isSuccess } from '../core/message/outcome.js';
import type { OutgoingRequest, ReceivedResponse } from '../net/http-connections.js';
import { signClientToken } from '../node/clients/client-token.js';
import type { NodeLog } from '../observability/log.js';
import { withTimeout } from '../runtime/with-timeout.js';
import { CentrifugeClient, type Refusal } from './centrifuge-client.js';
import { TcpClient, type TestClient, WebSocketClient } from './client.js';
import { LOOPBACK, TestCluster } from './cluster.js';
import { createResponse, type FakeReply, requestTable } from './fake-http.js';
import { CALL, CALL_SCRIPT, CENTRIFUGE, CONNECT, PUBLISH, parseOptions, SSE, TOKEN } from './options.js';
import { SseClient } from './sse-client.js';

/**
 * The number of consecutive round trips without activity after which nothing is in flight. The longest path of a message is
 * client, its node, history leader, replica, leader, subscriber's node and client, and each round trip covers at least one step.
 */
const QUIET_ROUNDS = 6;
const TOKEN_TTL_SECONDS = 3600;
const MAX_LOG_LINES = 50;
/** A deadline's handler asks for a retry by returning an error, which a test must be able to provoke. */
const DEADLINE_RETRY = /^(\S+:\d+: )?the deadline .* failed and will be retried: /;

/** The result of a request as JSON text, or the reason why the node refused it. */
type Outcome = { readonly json: string } | { readonly message?: string; readonly code?: number | string };

const closeOf = ({ closed }: TestClient): Outcome | undefined =>
  closed === null ? undefined : { message: closed.reason, code: closed.code ?? closed.status };
const pathOf = ({ options }: ServerConfig): string => String(options.find(({ name }) => name === 'path')?.value ?? '/');
const centrifugePathOf = (server: ServerConfig): string => `${pathOf(server).replace(/\/$/, '')}/connection/websocket`;
const servesCentrifuge = ({ protocol, centrifuge }: ServerConfig): boolean => protocol === 'centrifuge' || centrifuge;

export class TestCase {
  /** The latest lines that the nodes logged while the test ran. */
  readonly logLines: string[] = [];
  /** The warnings about the application's scripts, which are shown even if the test passes. */
  readonly warnings = new Set<string>();
  /** The first error that a script of the application or the function of `t:fake_http` raised. */
  scriptError: string | null = null;
  /** The time by which the test has advanced the scripts' clocks. */
  private skippedMs = 0;
  /** Runs the test's function for an HTTP request. It is null until the test calls `t:fake_http`. */
  handleHttp: ((request: object) => Promise<FakeReply>) | null = null;
  private readonly manualClockStart: number | undefined;
  private readonly timeoutSeconds: number;
  private readonly cluster: TestCluster;
  private readonly clients: TestClient[] = [];
  private readonly nodeOfClient = new Map<TestClient, number>();
  private state: 'starting' | 'running' | 'stopped' = 'starting';
  /** Resumes the operation that is waiting. A test runs one operation at a time. */
  private wake: () => void = () => undefined;

  constructor(loaded: Loaded, options: { readonly timeoutSeconds: number; readonly clock: 'real' | 'manual' }) {
    this.timeoutSeconds = options.timeoutSeconds;
    // Starting at a whole second makes the results of os.time and of rate limits the same in every run.
    this.manualClockStart = options.clock === 'manual' ? Math.floor(Date.now() / 1000) * 1000 : undefined;
    this.cluster = new TestCluster(loaded, (id) => this.createLog(id), {
      manualClockStart: this.manualClockStart,
      http: (request) => this.handleHttp && this.respondTo(request, this.handleHttp),
    });
  }

  /** Returns the scripts' Unix time in milliseconds. */
  now(): number {
    return (this.manualClockStart ?? Date.now()) + this.skippedMs;
  }

  async start(nodes: number): Promise<void> {
    await this.cluster.start(nodes);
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
    const ttlSeconds = TOKEN_TTL_SECONDS + Math.ceil(this.skippedMs / 1000);
    return signClientToken(this.cluster.config, { ...request, listener: listener - 1, ttlSeconds });
  }

  /** Returns the new client's index, or the reason why it could not connect. */
  async connect(given: unknown): Promise<{ readonly id: number; readonly isTcp: boolean } | TestClient['closed']> {
    const options = parseOptions(CONNECT, given);
    const client = await this.createClient(options);
    this.nodeOfClient.set(client, options.node);
    const id = this.clients.push(client) - 1;
    const outcome = await this.until(() =>
      client.isOpen ? { id, isTcp: client instanceof TcpClient } : (client.closed ?? undefined),
    );
    return outcome ?? { reason: `no response within ${this.timeoutSeconds} s` };
  }

  /** Requests server-sent events, and waits for the event `ready`. The result has the new client's index. */
  async connectSse(given: unknown): Promise<Outcome> {
    const { node, channels, query, headers, ...login } = parseOptions(SSE, given);
    const port = this.portOf(node, login.listener);
    const token = await this.tokenFor(login);
    const params = new URLSearchParams({ ...query, ...(token === undefined ? {} : { token }) });
    for (const channel of channels) params.append('channel', channel);
    const client = new SseClient(`http://${LOOPBACK}:${port}/sse?${params}`, headers, () => this.wake());
    this.nodeOfClient.set(client, node);
    const id = this.clients.push(client) - 1;
    return this.response(() => (client.isOpen ? { json: JSON.stringify({ id }) } : closeOf(client)));
  }

  /** Connects centrifuge-js. The result has the new client's index. */
  async connectCentrifuge(given: unknown): Promise<Outcome> {
    const { servers } = this.cluster.config;
    const {
      node,
      listener = servers.findIndex(servesCentrifuge) + 1 || 1,
      ...options
    } = parseOptions(CENTRIFUGE, given);
    const [port, server] = [this.portOf(node, listener), servers[listener - 1]];
    if (!servesCentrifuge(server))
      throw new Error(`listener ${listener} does not serve centrifuge-js; set "centrifuge: true" on it`);
    const token = await this.tokenFor({ ...options, listener });
    const url = `ws://${LOOPBACK}:${port}${centrifugePathOf(server)}`;
    const client = new CentrifugeClient(url, { ...options, token }, () => this.wake());
    this.nodeOfClient.set(client, node);
    const id = this.clients.push(client) - 1;
    return this.response(() =>
      client.connected ? { json: JSON.stringify({ id, ...client.connected }) } : closeOf(client),
    );
  }

  /** Runs a command of a centrifuge-js client, and waits for its reply. */
  command(id: number, run: (client: CentrifugeClient) => Promise<unknown>): Promise<Outcome> {
    const client = this.clients[id] as CentrifugeClient;
    let outcome: Outcome | undefined;
    const settle = (settled: Outcome): void => {
      outcome = settled;
      this.wake();
    };
    if (client.closed === null)
      run(client).then(
        (result) => settle({ json: JSON.stringify(result ?? {}) }),
        // A command that closes the connection is reported with the close code, which follows.
        ({ message, code }: Refusal) => client.isConnected && settle({ message, code }),
      );
    return this.response(() => outcome ?? closeOf(client));
  }

  /** Calls a method of the API, as `mix.api.call` does. */
  call(method: string, params: Buffer, given: unknown): Promise<Outcome> {
    const api = this.cluster.apiOf(this.cluster.node(parseOptions(CALL, given).node));
    return new Promise((resolve) =>
      api.call(
        method,
        params.toString(),
        (error, json) => resolve(error === null ? { json } : { message: error.message, code: error.kind }),
        () => this.state === 'stopped',
      ),
    );
  }

  /** Calls `scripts.call`. `params` is the JSON object with `method` and `data`. A refusal has the script's own code. */
  callScript(params: Buffer, given: unknown): Promise<Outcome> {
    const { node, user, script } = parseOptions(CALL_SCRIPT, given);
    let outcome: Outcome | undefined;
    this.cluster.apiOf(this.cluster.node(node)).call(
      'scripts.call',
      `{"script":${JSON.stringify(script ?? null)},${params.subarray(1)}`,
      (error, json) => {
        outcome = error === null ? { json } : { message: error.message, code: error.scriptCode ?? error.kind };
        this.wake();
      },
      () => this.state === 'stopped',
      { user },
    );
    return this.response(() => outcome);
  }

  /** A mistake in the test's function fails the test, even if the script tolerates a failed request. */
  private async respondTo(
    request: OutgoingRequest,
    handle: NonNullable<TestCase['handleHttp']>,
  ): Promise<ReceivedResponse> {
    let reply: FakeReply;
    try {
      reply = await handle(requestTable(request));
      if (!('error' in reply)) return createResponse(reply.fields, reply.body);
    } catch (error) {
      this.fail(`the function of t:fake_http failed: ${(error as Error).message}`);
      throw error;
    }
    throw new Error(reply.error);
  }

  private fail(error: string): void {
    if (this.state === 'stopped') return;
    this.scriptError ??= error.split('\nstack traceback:')[0];
    this.wake();
  }

  /** Returns the number of subscribers that received the message. */
  publish(channel: string, data: Buffer, given: unknown): Promise<number> {
    const { node, type } = parseOptions(PUBLISH, given);
    const { mesh } = this.cluster.node(node);
    if (type === 'text' && !isUtf8(data))
      throw new Error('cannot publish invalid UTF-8 as text; pass { type = "binary" }');
    return new Promise((resolve, reject) => {
      const fail = (cause: string) => reject(new Error(`cannot publish: ${cause}`));
      const refused =
        validateChannelName(channel) ??
        mesh.publish({ channel, data, binary: type === 'binary' }, {}, (result) =>
          isSuccess(result) ? resolve(result.success) : fail(result.problem),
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

  async wait(seconds: number): Promise<void> {
    await this.until(() => undefined, seconds);
  }

  /** Lets the work in progress finish, skips time, and waits for the callbacks that this starts. */
  async advance(seconds: number): Promise<void> {
    await this.settle();
    const ms = Math.round(seconds * 1000);
    this.skippedMs += ms;
    for (const script of this.cluster.scripts()) script.advance(ms);
    await this.settle();
  }

  reload(node?: number): void {
    for (const script of this.cluster.scripts(node === undefined ? undefined : this.cluster.node(node))) {
      script.reload();
      const { refused } = script.about();
      if (refused !== null) throw new Error(`the script did not reload: ${refused}`);
    }
  }

  async stopNode(number: number, manner: 'graceful' | 'crash'): Promise<void> {
    const node = this.cluster.node(number);
    if (manner === 'crash') {
      this.cluster.halt(node);
      for (const [client, at] of this.nodeOfClient) if (at === number) client.destroy();
    }
    await this.cluster.remove(node);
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
        // The delay lets a timer of zero seconds fire.
        await Promise.all([delay(1), cluster.roundTrip(), ...flushed.map((client) => client.flush())]);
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
  private async until<T>(check: () => T | undefined, seconds = this.timeoutSeconds): Promise<T | undefined> {
    let isExpired = false;
    const timer = setTimeout(
      () => {
        isExpired = true;
        this.wake();
      },
      Math.min(seconds * 1000, 2 ** 31 - 1),
    );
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

  private async response(check: () => Outcome | undefined): Promise<Outcome> {
    const outcome = await this.until(check);
    if (outcome === undefined) throw new Error(`the node did not respond within ${this.timeoutSeconds} s`);
    return outcome;
  }

  private portOf(node: number, listener: number): number {
    const address = this.cluster.node(node).addresses.clients[listener - 1];
    if (address === undefined)
      throw new Error(
        `listener ${listener} is not open; set "listener" to the number of an entry in servers, counting from 1`,
      );
    return Number(address.split(':').at(-1));
  }

  private async tokenFor({
    user,
    claims,
    token,
    listener,
  }: z.output<typeof TOKEN> & { token?: string }): Promise<string | undefined> {
    if (user === undefined && claims === undefined) return token;
    if (token !== undefined) throw new Error('set either token, or user and claims');
    return this.token({ user, claims, listener });
  }

  private async createClient({ node, listener, ...options }: z.output<typeof CONNECT>): Promise<TestClient> {
    const port = this.portOf(node, listener);
    const server = this.cluster.config.servers[listener - 1];
    const onChange = () => this.wake();
    if (server.protocol !== 'websocket' && (options.user ?? options.claims ?? options.token) !== undefined)
      throw new Error(`listener ${listener} takes no token in the URL; send t:token { user = … } in its login message`);
    if (server.protocol === 'socket') {
      const [other] = Object.keys(options);
      if (other !== undefined) throw new Error(`the option "${other}" does not apply to a TCP listener`);
      return new TcpClient(port, onChange);
    }
    const isCentrifugo = server.protocol === 'centrifuge';
    const path = options.path ?? (isCentrifugo ? centrifugePathOf(server) : pathOf(server));
    const token = await this.tokenFor({ ...options, listener });
    const query = token === undefined ? '' : `${path.includes('?') ? '&' : '?'}token=${encodeURIComponent(token)}`;
    const url = `ws://${LOOPBACK}:${port}${path}${query}`;
    return new WebSocketClient(url, { ...options, splitLines: isCentrifugo }, onChange);
  }

  private createLog(nodeId: string): NodeLog {
    const write = (message: string, fields: Readonly<Record<string, unknown>> = {}): void => {
      if (fields.event === 'script_failed' && !DEADLINE_RETRY.test(String(fields.error)))
        this.fail(`script error in ${fields.callback}: ${fields.error}`);
      if (message === 'script warning') this.warnings.add(String(fields.error));
      if (this.state !== 'running') return;
      this.logLines.push(`${nodeId}: ${message}${fields.error === undefined ? '' : `: ${fields.error}`}`);
      if (this.logLines.length > MAX_LOG_LINES) this.logLines.shift();
    };
    return { debug: () => undefined, info: write, warn: write, error: write, change: () => undefined };
  }
}
