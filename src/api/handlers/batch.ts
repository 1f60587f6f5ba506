/** The map writes of `batch`, and its publishes if it is ordered. Each channel succeeds or fails independently of the others. */
import { type OrderedMapTarget, writeMapInOrder } from '../../core/mesh/ordered-map-writes.js';
import { type OrderedTarget, publishInOrder } from '../../core/mesh/ordered-publishes.js';
import { forEachChannel } from '../../core/mesh/ordered-writes.js';
import type { KeyedMapWrite, MapWriteOutcome } from '../../core/message/map.js';
import { describeError } from '../methods/error.js';
import { decodePayload } from '../methods/payload.js';
import type { ParamsOf, ResultOf } from '../methods/table.js';
import { channelResultOf, coreOptions, report } from '../publisher.js';
import { removeOf, setOf, writeError, writeResultOf } from './maps.js';

type Params = Required<ParamsOf<'batch'>>;
export type PublishResults = ResultOf<'batch'>['results'];
export type MapResults = NonNullable<ResultOf<'batch'>['mapResults']>;

export interface ChannelWrite {
  readonly channel: string;
  readonly write: KeyedMapWrite;
}

export const channelWriteOf = ({ set, remove }: Params['mapWrites'][number]): ChannelWrite =>
  set ? { channel: set.channel, write: setOf(set) } : { channel: remove!.channel, write: removeOf(remove!) };

export function publishOrdered(
  target: OrderedTarget,
  publishes: Params['publishes'],
  done: (results: PublishResults) => void,
): void {
  forEachChannel(publishes, done, (channel, ofChannel, finish) => {
    const messages = ofChannel.map((one) => ({
      message: { channel, ...decodePayload(one) },
      options: coreOptions(one),
    }));
    publishInOrder(target, performance, messages, (outcomes) => {
      const results: PublishResults[number][] = [];
      for (const outcome of withGroupLimit(outcomes))
        report(outcome, (error, result) => results.push(channelResultOf(channel, error, result)));
      finish(results);
    });
  });
}

export function writeMapsOrdered(
  target: OrderedMapTarget,
  all: readonly ChannelWrite[],
  done: (results: MapResults) => void,
): void {
  forEachChannel(all, done, (channel, ofChannel, finish) => {
    const writes = ofChannel.map(({ write }) => write);
    writeMapInOrder(target, performance, channel, writes, (outcomes) =>
      finish(withGroupLimit(outcomes).map((outcome) => mapResultOf(channel, outcome))),
    );
  });
}

export function writeMaps(
  { maps }: OrderedMapTarget,
  all: readonly ChannelWrite[],
  done: (results: MapResults) => void,
): void {
  const results: MapResults[number][] = new Array(all.length);
  let pending = all.length;
  for (const [index, { channel, write }] of all.entries())
    maps.write(channel, write, (outcome) => {
      results[index] = mapResultOf(channel, outcome);
      pending--;
      if (pending === 0) done(results);
    });
}

const mapResultOf = (channel: string, outcome: MapWriteOutcome): MapResults[number] =>
  outcome.ok ? { channel, ...writeResultOf(outcome) } : { channel, error: describeError(writeError(outcome)) };

/**
 * Repeats a refusal by `groupLimit` for the later items of its channel, which have not been sent. Their own error would look
 * like that of an overloaded node, and make the caller slow down for all groups.
 */
function withGroupLimit<Outcome extends object>(outcomes: readonly Outcome[]): readonly Outcome[] {
  const first = outcomes.findIndex((outcome) => 'limited' in outcome);
  return first < 0 ? outcomes : outcomes.map((_, index) => outcomes[Math.min(index, first)]);
}
