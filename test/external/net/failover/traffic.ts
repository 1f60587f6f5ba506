/** Every kind of client behind some proxies, on one new channel. */
import { signToken } from 'lumesh-client';
import type { Test } from 'tap';
import { Client } from '../../../node/cluster.js';
import { until } from '../../../support/until.js';
import { type MeshNode, type ReverseProxy, SECRET } from './deployment.js';
import { Progress } from './progress.js';
import { PUBLISHERS, Publisher } from './publishers.js';
import { SUBSCRIBERS } from './subscribers.js';

/** A multiple of the number of nodes, so that a proxy that still tries a failed node cannot pass by chance. */
const CONNECTIONS_IN_A_ROW = 9;

export interface TrafficClient<P = Progress> {
  readonly kind: string;
  readonly proxy: ReverseProxy;
  readonly progress: P;
  /** The node to which a subscriber connected first. */
  readonly node?: MeshNode;
}

let count = 0;
/** Each client has its own user, because the production configuration limits the connections of one. */
export const newToken = (user = `user-${count++}`) => signToken({ secret: SECRET, user, ttlSeconds: 3600 });
export const nameOf = ({ kind, proxy, node }: TrafficClient) =>
  `${kind} behind ${proxy.name}${node ? ` on ${node.id}` : ''}`;

export class Traffic {
  readonly publishers: TrafficClient<Publisher>[] = [];
  readonly subscribers: TrafficClient[] = [];
  protected readonly channel = `room.${count++}`;
  protected readonly subscriberKinds = Object.keys(SUBSCRIBERS);
  protected readonly publisherKinds = Object.keys(PUBLISHERS);

  constructor(
    protected readonly t: Test,
    private readonly nodes: readonly MeshNode[],
    private readonly proxies: readonly ReverseProxy[],
  ) {}

  get clients(): TrafficClient[] {
    return [...this.publishers, ...this.subscribers];
  }

  async start(programs: string): Promise<void> {
    await Promise.all(
      this.proxies.map(async (proxy) => {
        for (const kind of this.subscriberKinds) await this.subscribeOnEveryNode(proxy, kind);
      }),
    );
    for (const proxy of this.proxies) {
      for (const kind of this.publisherKinds) {
        const progress = new Publisher(PUBLISHERS[kind]({ host: proxy.address, channel: this.channel, programs }));
        this.t.teardown(() => progress.stop());
        this.publishers.push({ kind, proxy, progress });
      }
    }
    await this.flows();
    for (const { progress } of this.clients) progress.resetPause();
  }

  /** The proxy chooses the node, so this adds subscribers until every node has one, and then stops the others. */
  private async subscribeOnEveryNode(proxy: ReverseProxy, kind: string): Promise<void> {
    const remaining = new Set(this.nodes);
    const surplus = [];
    await until(async () => {
      const added = await Promise.all([...remaining].map(() => this.subscribe(proxy, kind)));
      for (const { stop, ...client } of added) {
        if (remaining.delete(client.node)) this.subscribers.push(client);
        else surplus.push(stop);
      }
      return remaining.size === 0;
    }, `${proxy.name} uses every node`);
    for (const stop of surplus) stop();
  }

  private async subscribe(proxy: ReverseProxy, kind: string) {
    const progress = new Progress();
    const user = `user-${count++}`;
    let isSubscribed = false;
    const stop = SUBSCRIBERS[kind]({
      host: proxy.address,
      channel: this.channel,
      user,
      token: await newToken(user),
      progress,
      onSubscribed: () => (isSubscribed = true),
    });
    this.t.teardown(stop);
    await until(() => isSubscribed, `${kind} subscribes through ${proxy.name}`);
    return { kind, proxy, progress, stop, node: await this.nodeOf(user, kind) };
  }

  private async nodeOf(user: string, kind: string): Promise<MeshNode> {
    const [{ admin }] = this.nodes;
    let node: MeshNode | undefined;
    await until(async () => {
      const counts = kind.startsWith('gRPC')
        ? (await admin.call('channels.get', { channel: user })).subscribers
        : (await admin.call('connections.list', { user })).matching;
      node = this.nodes.find(({ id }) => counts[id] > 0);
      return node !== undefined;
    }, `a node reports ${user}`);
    return node!;
  }

  /** Waits until every publisher has had several publishes confirmed or has failed, and the subscribers have received them. */
  async flows(): Promise<void> {
    const newest = await Promise.all(
      this.publishers.map(async (client) => {
        const { messages, problems } = client.progress;
        const target = messages.length + 2 * this.nodes.length;
        await until(() => messages.length >= target || problems.length > 0, `${nameOf(client)} continues`);
        return messages.slice(-1);
      }),
    );
    await this.arrive(newest.flat());
  }

  private async arrive(messages: readonly string[]): Promise<void> {
    const hasAll = ({ progress }: TrafficClient) => messages.every((message) => progress.messages.includes(message));
    await Promise.all(this.subscribers.map((client) => until(() => hasAll(client), `${nameOf(client)} catches up`)));
  }

  /**
   * Waits until each proxy accepts several new connections in a row. They stay open, because nginx would take the end of one as
   * proof that its node works.
   */
  async acceptsConnections(): Promise<void> {
    const check = async ({ name, address }: ReverseProxy) => {
      let inARow = 0;
      await until(async () => {
        const client = await Client.open(address, `/?token=${await newToken()}`, { handshakeTimeout: 20_000 }).catch(
          () => null,
        );
        if (client !== null) this.t.teardown(() => client.socket.terminate());
        inARow = client === null ? 0 : inARow + 1;
        return inARow === CONNECTIONS_IN_A_ROW;
      }, `${name} accepts new connections`);
    };
    await Promise.all(this.proxies.map(check));
  }

  /** Stops the publishers, and compares what they published with the history and with what each subscriber has received. */
  async verify(): Promise<void> {
    const { t } = this;
    await Promise.all(this.publishers.map(({ progress }) => progress.stop()));
    const problems = this.clients.flatMap((client) =>
      client.progress.problems.map((text) => `${nameOf(client)}: ${text}`),
    );
    t.strictSame(problems, [], 'no publish fails, and no subscriber must reload its state');
    const stored: string[] = [];
    for await (const { data } of this.nodes[0].admin.messages(this.channel)) stored.push(data);
    const published = this.publishers.flatMap(({ progress }) => progress.messages);
    t.strictSame(stored.toSorted(), published.sort(), `each of ${published.length} messages is stored once`);
    await this.arrive(stored.slice(-1));
    for (const client of this.subscribers)
      t.strictSame(client.progress.messages, stored, `${nameOf(client)} has every message once and in order`);
  }
}
