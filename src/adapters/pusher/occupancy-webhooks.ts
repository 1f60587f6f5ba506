/** Sends the mesh's occupied and vacated events as an app's `channel_occupied` and `channel_vacated` webhooks. */
import type { OccupancySink } from '../../core/presence/occupancy.js';
import type { AppService } from './app-service.js';
import { isUserChannel } from './channels.js';

export function occupancySink({ app, webhooks }: AppService): OccupancySink {
  return {
    isActive(channel) {
      const name = app.nameOf(channel);
      return name !== null && !isUserChannel(name);
    },
    deliver: (events, done) =>
      webhooks.send(
        events.map(({ event, channel }) => ({ name: `channel_${event}`, channel: app.fromMesh(channel) })),
        done,
      ),
  };
}
