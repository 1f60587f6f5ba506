/** Delivers presence events to all webhooks, to the adapters and to the first script that defines `on_presence`. */

import { ADAPTERS } from '../../adapters/index.js';
import { Webhook } from '../../api/webhooks/webhook.js';
import { infoOf, type PresenceEvent } from '../../core/presence/entry-codec.js';
import type { PresenceSink } from '../../core/presence/notifier.js';
import { parseBigIntJson } from '../../core/util/bigint-json.js';
import type { NodeComponents } from '../build.js';
import type { CleanupStack } from '../lifecycle/cleanup-stack.js';

export function createPresenceSink(
  { config, scripts, adapterContext }: NodeComponents,
  cleanup: CleanupStack,
): PresenceSink {
  const webhooks = config.presence.webhooks.map((item) => new Webhook(item, adapterContext));
  for (const webhook of webhooks) cleanup.add(() => webhook.stop());
  const adapters = ADAPTERS.flatMap((adapter) => adapter.start?.(adapterContext).presence ?? []);
  const findHookScript = () => scripts.find((item) => item.loaded && item.defines('on_presence'));
  return {
    isActive: () => webhooks.length > 0 || adapters.some((sink) => sink.isActive()) || findHookScript() !== undefined,
    deliver(events, done, before) {
      const hookEvents = events.map(toHookEvent);
      let remaining = 1 + webhooks.length + adapters.length;
      const onDelivered = (): void => {
        if (--remaining === 0) done();
      };
      for (const webhook of webhooks) webhook.send(hookEvents, onDelivered);
      for (const sink of adapters) sink.deliver(events, onDelivered, before);
      const script = findHookScript();
      const next = (i: number): void => {
        if (script === undefined || i === hookEvents.length) return onDelivered();
        script.presence(hookEvents[i].channel, hookEvents[i], () => next(i + 1));
      };
      next(0);
    },
  };
}

function toHookEvent(event: PresenceEvent): Omit<PresenceEvent, 'info'> & { readonly info: unknown } {
  return { ...event, info: infoOf(event.info, parseBigIntJson) };
}
