/**
 * Finds the durable maps that lost their last key in an earlier term, so that their logs are purged even if they get no
 * more requests. It scans the store once per term, and reads only the last entry of each idle map.
 */

import { leavesMapEmpty } from '../../message/map-headers.js';
import type { LedChannels } from '../durable/service/led-channels.js';

export class EmptyMapFinder {
  private hasScanned = false;

  constructor(
    private readonly channels: LedChannels,
    private readonly found: (channel: string) => void,
  ) {}

  /** Runs about once per second while a rule has durable maps. */
  tick(): void {
    const { channels } = this;
    const { clock, tuning } = this.channels.context;
    if (this.hasScanned || channels.isTransferring || clock.now() - channels.startedAt < tuning.historyMetaTtlMs)
      return;
    this.hasScanned = true;
    channels.scan({
      visit: (page) => {
        for (const { channel, head } of page)
          if (head.firstOffset <= head.lastOffset && channels.ruleOf(channel)?.map && channels.leads(channel))
            channels.headersOf(channel, head.lastOffset, (headers) => leavesMapEmpty(headers) && this.found(channel));
      },
      end: () => {},
    });
  }
}
