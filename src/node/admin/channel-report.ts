/** Reports where a channel's subscribers are and how this node would route a publish to it. */
import type { ChannelReport, Reports } from '../../api/backplane.js';
import type { StreamReport } from '../../core/history/history.js';
import { formatPosition } from '../../core/history/position.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { type Answers, ScatterGather } from '../../core/mesh/scatter-gather.js';
import type { ChannelExplanation } from '../../core/mesh-status.js';
import { explainLookup } from '../../core/routing/explain.js';

/** One node's report on a channel. Older versions omit `history`. */
type Said = ChannelExplanation & { readonly history?: StreamReport | null };

/** Registers this node's request handler and returns a function that queries all nodes. */
export function reportChannel(mesh: Mesh): Reports['channel'] {
  const survey = new ScatterGather<string, Said>(mesh, 'channel', (name, told) =>
    told({ ...mesh.explain(name), history: mesh.explainHistory(name) }),
  );
  return (channel, done) => survey.ask(channel, (answers) => done(channelReport(mesh, channel, answers)));
}

/**
 * Combines the responses into the route and the subscriber counts. The responses include the owners', so no separate
 * lookup is needed.
 */
function channelReport(mesh: Mesh, channel: string, answers: Answers<Said>): ChannelReport {
  const here = mesh.explain(channel);
  const subscribers = [...answers].map(([nodeId, said]) => [nodeId, said?.subscribers ?? null] as const);
  const owed = mesh
    .members()
    .filter(({ mayBeOwed }) => mayBeOwed)
    .map(({ nodeId }) => nodeId);
  const looked = here.lookup ? explainLookup(here, mesh.nodeId, owed, answers) : null;
  return {
    channel,
    subscribers: Object.fromEntries(subscribers.filter(([, count]) => count !== 0)),
    patterns: here.patterns,
    owners: here.owners,
    route: looked?.route ?? here.route,
    lookup: looked && { answeredBy: looked.answeredBy },
    history: mesh.hasHistory(channel) ? historyReport(mesh, channel, answers) : null,
    presence: mesh.hasPresence(channel),
  };
}

/** Lists the replicas and their message counts. The position and size come from the leader. */
function historyReport(mesh: Mesh, channel: string, answers: Answers<Said>): ChannelReport['history'] {
  const copyOf = (nodeId: string): StreamReport | null => answers.get(nodeId)?.history ?? null;
  const keepers = mesh.explainHistory(channel)?.keepers ?? [];
  const first = copyOf(keepers[0]);
  return {
    position: first?.position ? formatPosition(first.position) : null,
    bytes: first?.bytes ?? 0,
    keepers: keepers.map((nodeId) => ({ nodeId, messages: copyOf(nodeId)?.entries ?? null })),
  };
}
