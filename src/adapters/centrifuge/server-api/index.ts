/** Connects Centrifugo's server API to the mesh, and applies control commands from any node to local connections. */

import type { Connection } from '../../../core/connection.js';
import { ScatterGather } from '../../../core/mesh/scatter-gather.js';
import { forEachBatched } from '../../../runtime/for-each-batched.js';
import type { NodeContext } from '../../adapter.js';
import { applyCommand, type ControlCommand, matchesTarget } from './control-commands.js';
import { MethodDispatcher } from './dispatcher.js';
import { ServerGrpc } from './grpc.js';
import { ServerApi } from './http.js';

interface Answer {
  readonly problem: string | null;
}

export function createServerApi({ mesh, backplane, gateway, subscribing }: NodeContext): ServerApi {
  const orders = new ScatterGather<ControlCommand, Answer>(mesh, 'centrifuge', (order, told) => {
    let problem: string | null = null;
    let open = 1;
    const done = (why: string | null): void => {
      problem ??= why;
      if (--open === 0) told({ problem });
    };
    const look = (connection: Connection): void => {
      if (!matchesTarget(order, connection)) return;
      open++;
      applyCommand<Connection>(order, connection, subscribing, done);
    };
    const one = order.client === '' ? undefined : gateway.connection(order.client);
    const candidates = order.client === '' ? gateway.connections() : one === undefined ? [] : [one];
    forEachBatched(candidates, look, () => done(null));
  });
  const calls = new MethodDispatcher({
    publish: (channel, data, binary, done, options) => backplane.publish(channel, data, binary, done, options),
    hasPresence: (channel) => mesh.hasPresence(channel),
    hasHistory: (channel) => mesh.hasHistory(channel),
    membersLacking: (feature) => mesh.membersLacking(feature),
    presence: (channel, options, done) => mesh.presence(channel, options, done),
    history: (channel, question, done) => backplane.history(channel, question, done),
    removeHistory: (channel, done) => mesh.removeHistory(channel, done),
    channels: (match, limit, done) => backplane.channels({ prefix: '', match, after: '', limit }, done),
    nodes: (done) => backplane.nodes(false, done),
    order: (order, done) => orders.ask(order, (answers) => done(problemOf(answers))),
  });
  return new ServerApi(calls, new ServerGrpc(calls));
}

function problemOf(answers: ReadonlyMap<string, Answer | null>): string | null {
  for (const [nodeId, answer] of answers) {
    if (answer === null) return `request to ${nodeId} timed out`;
    if (answer.problem !== null) return `${nodeId}: ${answer.problem}`;
  }
  return null;
}
