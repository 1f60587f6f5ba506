/**
 * Lists and closes client connections across the cluster. Each node filters its own connections. For calls on a single
 * connection, see local-connections.ts.
 */
import type {
  ConnectionFilter,
  ConnectionList,
  ConnectionQuery,
  ConnectionReport,
  ConnectionsClosed,
} from '../../api/backplane.js';
import type { Connection } from '../../core/connection.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { ScatterGather } from '../../core/mesh/scatter-gather.js';
import { patternName, patternOf } from '../../core/pattern.js';
import type { Subscriber } from '../../core/ports.js';
import { forEachBatched } from '../../runtime/for-each-batched.js';
import { hostOf } from '../advertise.js';
import { TopK } from './top-k.js';

export interface Clients {
  /** Returns all connections of this node. */
  connections(): Iterable<Connection>;
  connection(clientId: string): Connection | undefined;
}

export interface ConnectionCalls {
  list(query: ConnectionQuery, done: (list: ConnectionList) => void): void;
  close(filter: ConnectionFilter, code: number, reason: string, done: (closed: ConnectionsClosed) => void): void;
}

interface Answer {
  readonly rows: readonly ConnectionReport[];
  readonly matching: number;
  readonly more: boolean;
}

interface Closing {
  readonly filter: ConnectionFilter;
  readonly code: number;
  readonly reason: string;
}

/** Maximum number of channel names reported per connection. `subscriptions` has the full count. */
const NAMED = 5;

/** Orders client IDs numerically. They are decimal strings, so length is compared first. */
const byId = (a: { readonly id: string }, b: { readonly id: string }): number =>
  a.id.length - b.id.length || (a.id < b.id ? -1 : a.id > b.id ? 1 : 0);

/** Registers this node's request handlers and returns the cluster-wide operations. */
export function connectionCalls(mesh: Mesh, clients: Clients): ConnectionCalls {
  const lists = new ScatterGather<ConnectionQuery, Answer>(mesh, 'connections', (query, told) => {
    const page = new TopK<Connection>(query.limit, byId);
    const after = { id: query.after };
    let matching = 0;
    const look = (connection: Connection): void => {
      matching++;
      if (query.after === '' || byId(connection, after) > 0) page.offer(connection);
    };
    find(mesh, clients, query, look, () =>
      told({ rows: page.items().map((one) => reportOf(mesh, one)), matching, more: page.cut }),
    );
  });
  const closings = new ScatterGather<Closing, number>(mesh, 'close', ({ filter, code, reason }, told) => {
    let closed = 0;
    const close = (connection: Connection): void => {
      connection.close(code, reason);
      closed++;
    };
    find(mesh, clients, filter, close, () => told(closed));
  });
  return {
    list: (query, done) => lists.ask(query, (answers) => done(listOf(answers, query.limit)), query.node || undefined),
    close(filter, code, reason, done) {
      const told = (answers: ReadonlyMap<string, number | null>): void => {
        const counts = [...answers.values()];
        const unconfirmed = [...answers].filter(([, count]) => count === null).map(([nodeId]) => nodeId);
        done({ closed: counts.reduce<number>((sum, count) => sum + (count ?? 0), 0), unconfirmed });
      };
      closings.ask({ filter, code, reason }, told, filter.node || undefined);
    },
  };
}

function listOf(answers: ReadonlyMap<string, Answer | null>, limit: number): ConnectionList {
  const page = new TopK<ConnectionReport>(limit, byId);
  for (const answer of answers.values()) for (const row of answer?.rows ?? []) page.offer(row);
  const connections = page.items();
  const more = page.cut || [...answers.values()].some((answer) => answer?.more);
  return {
    connections,
    next: more ? (connections.at(-1)?.id ?? null) : null,
    matching: Object.fromEntries([...answers].map(([nodeId, answer]) => [nodeId, answer?.matching ?? null])),
  };
}

/** Visits each local connection that matches the filter. A filter by ID or channel avoids a full scan. */
function find(
  mesh: Mesh,
  clients: Clients,
  { id, user, channel, address }: ConnectionFilter,
  found: (connection: Connection) => void,
  done: () => void,
): void {
  const pattern = address === '' ? null : patternOf(patternName(address));
  const look = (one: Connection | undefined): void => {
    if (one === undefined || !one.isOpen) return;
    if ((user === '' || one.user === user) && (pattern?.matches(hostOf(one.remoteAddress)) ?? true)) found(one);
  };
  if (id !== '') {
    const one = clients.connection(id);
    if (one !== undefined && (channel === '' || mesh.subscribersTo(channel).has(one))) look(one);
    return done();
  }
  if (channel === '') return forEachBatched(clients.connections(), look, done);
  forEachBatched([...mesh.subscribersTo(channel)], (one: Subscriber) => look(clients.connection(one.id)), done);
}

function reportOf(mesh: Mesh, connection: Connection): ConnectionReport {
  const { id, user, protocol, remoteAddress, bufferedBytes: waiting, ageSeconds } = connection;
  const names = mesh.channelsOf(connection);
  return {
    id,
    node: mesh.nodeId,
    user,
    protocol,
    address: remoteAddress,
    seconds: ageSeconds,
    waitingBytes: waiting,
    subscriptions: names.length,
    // The internal name of a pattern starts with a space (core/pattern.ts).
    channels: names.slice(0, NAMED).map((name) => name.trimStart()),
  };
}
