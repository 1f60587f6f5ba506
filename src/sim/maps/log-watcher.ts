/** Reaches into a simulated node's history, so that the core needs no test hooks for maps. */
import type { Leader } from '../../core/history/leader/leader.js';
import type { AnyChannelLog } from '../../core/history/log/channel-log.js';
import { formatPosition, positionAt } from '../../core/history/log/position.js';
import type { Position } from '../../core/message/message.js';
import { inEachTerm } from '../durable/overrides.js';
import { before, override } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';
import type { MapModel } from './model.js';

const endOf = ({ epochHistory, lastOffset }: AnyChannelLog): Position =>
  epochHistory.length === 0 ? { epoch: '', offset: 0 } : positionAt(epochHistory, lastOffset);
const retainedBy = ({ firstOffset, lastOffset }: AnyChannelLog): number => lastOffset - firstOffset + 1;

/** Tells the models of the writes that the node evaluates and appends as a leader, and of the entries that it moves to a new epoch. */
export function watchLogs(
  node: SimNode,
  models: readonly MapModel[],
  note: (model: MapModel, text: () => string) => void,
): void {
  const { history } = node.mesh.components;
  if (history === null) return;
  const modelOf = (channelLog: AnyChannelLog): MapModel | undefined =>
    models.find(({ name }) => name === channelLog.name);
  const watch = (leader: Leader): void =>
    override(leader, 'push', (push) => (channelLog, state, entry, respond) => {
      const model = modelOf(channelLog);
      const previous = endOf(channelLog);
      const retained = retainedBy(channelLog);
      push(channelLog, state, entry, respond);
      if (model === undefined) return;
      const position = endOf(channelLog);
      note(model, () => `appends ${formatPosition(position)} ${entry.headers} to ${retained} entries`);
      model.appended({ previous, position, entry, retained, leader: node });
    });
  watch(history.memory.leader);
  if (history.durable.storage) inEachTerm(history.durable.storage, ({ leader }) => watch(leader));
  before(history.maps.leader, 'write', ({ channelLog }, { key }) =>
    modelOf(channelLog)?.evaluating(key, endOf(channelLog), retainedBy(channelLog)),
  );
  override(history.memory.logs, 'rebase', (rebase) => (channelLog, epoch, purgedOffset) => {
    const last = endOf(channelLog);
    rebase(channelLog, epoch, purgedOffset);
    modelOf(channelLog)?.rebased(last, endOf(channelLog), channelLog.log.length);
  });
}

export function shrinkIndexCache({ mesh }: SimNode): void {
  const leader = mesh.components.history?.maps.leader as unknown as { indexes: { maxBytes: number } } | undefined;
  if (leader !== undefined) leader.indexes.maxBytes = 1;
}

/** Evicts a map's entries from the node's memory. */
export function evict({ mesh }: SimNode, channel: string): void {
  const { logs } = mesh.components.needHistory().memory;
  const channelLog = logs.find(channel);
  if (channelLog !== undefined)
    (logs as unknown as { evictLog(channelLog: AnyChannelLog, shouldDrop: boolean): void }).evictLog(channelLog, false);
}
