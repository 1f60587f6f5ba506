/** Delivers presence events to all webhooks and to the first script that defines `on_presence`. */

import { infoOf, type PresenceEvent } from '../core/presence/entry-codec.js';
import type { PresenceSink } from '../core/presence/notifier.js';
import { parseBigIntJson } from '../core/util/bigint-json.js';
import type { NodeParts } from './build.js';
import type { CleanupStack } from './cleanup-stack.js';
import { Webhook } from './webhook.js';

export function createPresenceSink(
  { config, scripts, log, metrics, mesh }: NodeParts,
  takedown: CleanupStack,
): PresenceSink {
  const webhooks = config.presence.webhooks.map((one) => new Webhook(one, mesh.nodeId, log, metrics));
  for (const webhook of webhooks) takedown.add(() => webhook.stop());
  const listening = () => scripts.find((one) => one.loaded && one.defines('on_presence'));
  return {
    isActive: () => webhooks.length > 0 || listening() !== undefined,
    deliver(events, done) {
      const shown = events.map(shownAs);
      let left = 1 + webhooks.length;
      const ended = (): void => {
        if (--left === 0) done();
      };
      for (const webhook of webhooks) webhook.tell(shown, ended);
      const script = listening();
      const next = (i: number): void => {
        if (script === undefined || i === shown.length) return ended();
        script.presence(shown[i].channel, shown[i], () => next(i + 1));
      };
      next(0);
    },
  };
}

function shownAs(event: PresenceEvent): Omit<PresenceEvent, 'info'> & { readonly info: unknown } {
  return { ...event, info: infoOf(event.info, parseBigIntJson) };
}
