/** Implements `batch` with `ordered: true`. Each channel's messages succeed or fail independently of the other channels. */
import { type OrderedTarget, publishInOrder } from '../../core/mesh/ordered-publishes.js';
import { decodePayload } from '../methods/payload.js';
import type { ParamsOf, ResultOf } from '../methods/table.js';
import { channelResultOf, coreOptions, report } from '../publisher.js';

type Publishes = ParamsOf<'batch'>['publishes'];
type Results = ResultOf<'batch'>;

export function publishOrderedBatch(
  target: OrderedTarget,
  publishes: Publishes,
  done: (results: Results) => void,
): void {
  const messages = publishes.map((one) => ({
    message: { channel: one.channel, ...decodePayload(one) },
    options: coreOptions(one),
  }));
  const results: Results['results'][number][] = [];
  const channels = indexesByChannel(publishes);
  let pending = channels.size;
  for (const [channel, indexes] of channels) {
    const ofChannel = indexes.map((index) => messages[index]);
    publishInOrder(target, performance, ofChannel, (outcomes) => {
      for (const [i, index] of indexes.entries())
        report(outcomes[i], (error, result) => {
          results[index] = channelResultOf(channel, error, result);
        });
      pending--;
      if (pending === 0) done({ results });
    });
  }
}

function indexesByChannel(publishes: Publishes): Map<string, number[]> {
  const channels = new Map<string, number[]>();
  for (const [index, { channel }] of publishes.entries()) {
    const indexes = channels.get(channel);
    if (indexes === undefined) channels.set(channel, [index]);
    else indexes.push(index);
  }
  return channels;
}
