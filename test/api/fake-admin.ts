/** Admin methods that return fixed results. */
import type { Admin } from '../../src/api/admin/methods.js';
import type { NodeStats } from '../../src/api/admin/nodes.js';

const FIGURES: NodeStats = {
  seconds: 60,
  publishes: 1000,
  deliveries: 3000,
  received: 10,
  drops: { slow_consumer: 2 },
  cpuSeconds: 1.5,
  memoryBytes: 100_000_000,
  loopDelayMs: 1.5,
  bounds: { historyBytes: 200_000_000, waitingBytes: 400_000_000 },
};

const at = '2026-12-17T15:04:41.123Z';

export function fakeAdmin(node: string, version: string): Admin {
  const address = { address: '127.0.0.1:6788', api: '127.0.0.1:6789', version, zone: 'eu-1a' };
  const status = { connections: 3, channels: 1, subscriptions: 3, reasons: [], figures: FIGURES };
  const self = {
    nodeId: node,
    state: 'alive',
    role: 'full',
    ...address,
    self: true,
    ...status,
    gone: null,
    link: null,
  };
  const link = { roundTripMs: 0.4, lastCanaryMs: 300, queueBytes: 0, dropped: 0 };
  const route = { patterns: [], owners: [node], route: [{ nodeId: node, why: 'interest' }], lookup: null };
  const client = { id: '8589934593', node, user: '', protocol: 'websocket', address: '127.0.0.1:5' };
  const connection = { ...client, seconds: 7, waitingBytes: 0, subscriptions: 1, channels: ['c'] };
  const lastPage = { next: null, matching: { [node]: 1 } };
  const script = {
    ...{ node, server: 0, protocol: 'websocket', entry: 'lua/entry.websocket.lua', version: '0a1b2c3d', refused: null },
    ...{ callbacks: 9, errors: 1, waiting: 0, connections: 3, timers: 0, reloads: 2, seconds: 60 },
    memoryBytes: 1_000_000,
    memoryLimitBytes: 268_435_456,
    latest: [{ at, callback: 'on_message', error: 'entry.lua:3: no', times: 1 }],
  };
  const fields = { member: 'node-3', why: 'it did not answer in time' };
  return {
    nodes: (_, done) => done([self]),
    links: (_, done) => done([{ from: node, to: 'node-2', state: 'open', through: null, ...link }]),
    version: (_, done) => done({ version, node }),
    channel: ({ c }, done) =>
      done({
        channel: c,
        subscribers: { [node]: 3 },
        ...route,
        history: null,
        rule: null,
        durable: false,
        presence: false,
      }),
    channels: (_, done) => done({ channels: [{ channel: 'c', subscribers: 3, nodes: 1 }], ...lastPage }),
    traffic: (_, done) => done([{ channel: 'c', publishes: 10.5, deliveries: 31.5 }]),
    connections: (_, done) => done({ connections: [connection], ...lastPage }),
    'connections.close': (_, done) => done({ closed: 1, unconfirmed: [] }),
    'tokens.revoke': ({ user }, done) =>
      done({ user, revokedAt: at, expiresAt: at, closed: 1, unconfirmed: [], unsupported: [] }),
    'tokens.restore': (_, done) => done({ restored: true, unconfirmed: [], unsupported: [] }),
    'tokens.revocations': (_, done) =>
      done({ revocations: [{ user: '1001', revokedAt: at, expiresAt: at }], next: null }),
    refusals: (_, done) => done({ totals: [], refusals: [], unconfirmed: [] }),
    'trace.start': ({ seconds }, done) =>
      done({ id: '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d', seconds, unconfirmed: [] }),
    'trace.read': (_, done) => done({ events: [], omitted: 0, next: null, seconds: 0, unconfirmed: [] }),
    'trace.stop': (_, done) => done({ unconfirmed: [] }),
    scripts: (_, done) => done([script]),
    queues: (_, done) => done([{ node, topic: 'login', waiting: 3, seconds: 1.5, unacknowledged: 0, consumers: 1 }]),
    events: (_, done) =>
      done([{ at, event: 'dead', level: 'warn', text: 'member dead', times: 1, nodes: [node], fields }]),
    storage: (_, done) => done([{ node, self: true, state: 'disabled', storage: null }]),
    'storage.channels': (_, done) => done({ channels: [], next: null, matching: { [node]: 0 } }),
    'storage.backup': (_, done) => done({ node, id: '1', bytes: 0 }),
    'storage.backup.read': (_, done) => done({ data: '', continues: false }),
    consumers: (_, done) => done({ consumers: [], next: null, unconfirmed: [] }),
    'consumers.pull': (_, done) =>
      done({ messages: [{ t: 'text', d: 'x', position: '1k2f9x-3:57', attempts: 1 }], gap: false }),
    'consumers.ack': (_, done) => done({ s: true }),
    'consumers.release': (_, done) => done({ s: true, leased: 1 }),
    'consumers.extend': (_, done) => done({ s: true, leased: 1 }),
    'consumers.acknowledged': (_, done) => done({ acknowledged: true }),
    'consumers.reset': (_, done) => done({ position: '1k2f9x-3:0' }),
    'consumers.delete': (_, done) => done({ deleted: true }),
    'storage.forget': (_, done) => done({ s: true }),
  };
}
