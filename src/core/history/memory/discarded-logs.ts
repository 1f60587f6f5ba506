/**
 * Remembers the logs that this node discarded when it reset a channel. Such a log can still be reported afterwards,
 * because reports and drop requests travel on different lanes, and because a member may be absent during the reset. It
 * holds nothing that the reset did not account for, so it must not cause another one.
 */

import type { Epoch } from '../../frames/history.js';
import { LinkedMap } from '../../util/linked-map.js';
import type { ChannelLog } from '../log/channel-log.js';
import { isPrefix, type LogRange } from '../log/position.js';

type DiscardedLog = LogRange & { readonly purgedOffset: number };

interface Reset {
  /** The epoch that the reset started. */
  readonly epoch: string;
  readonly logs: readonly DiscardedLog[];
}

/** The maximum number of channels whose latest reset is remembered. */
const MAX_RESETS = 10_000;

export class DiscardedLogs {
  private readonly resets = new LinkedMap<string, Reset>(MAX_RESETS);

  /** Records this node's log and the reported ones. Call it before the reset replaces them. */
  add(channelLog: ChannelLog, { epoch }: Epoch): void {
    const { epochHistory, lastOffset, purgedOffset } = channelLog;
    const logs = [{ epochHistory, lastOffset, purgedOffset }, ...(channelLog.replicaReports?.values() ?? [])];
    this.resets.set(channelLog.name, { epoch, logs });
  }

  /** Returns true if the channel's history starts with a reset that discarded `log` or an extension of it. */
  includes(channelLog: ChannelLog, log: DiscardedLog): boolean {
    const reset = this.resets.get(channelLog.name);
    if (reset === undefined || reset.epoch !== channelLog.epochHistory[0]?.epoch) return false;
    return reset.logs.some((known) => isPrefix(log, known) && log.purgedOffset <= known.purgedOffset);
  }
}
