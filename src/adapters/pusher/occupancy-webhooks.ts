/** Sends the mesh's occupied and vacated events as an app's `channel_occupied` and `channel_vacated` webhooks. */
import type { OccupancySink } from '../../core/presence/occupancy.js';
import type { AppRegistry } from './app-registry.js';
import { isUserChannel } from './channels.js';

export function occupancySink(apps: AppRegistry): OccupancySink {
  return {
    isActive: () => apps.services.size > 0,
    deliver(events, done) {
      const found = apps.find(events[0].channel);
      if (found === null || isUserChannel(found.name)) return done();
      found.service.webhooks.send(
        events.map(({ event }) => ({ name: `channel_${event}`, channel: found.name })),
        done,
      );
    },
  };
}
