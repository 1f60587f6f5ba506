/** Connects the Pusher Channels protocol to a node. See docs/compatibility/pusher.md. */
import { pusherApps } from '../../config/pusher-schema.js';
import type { Adapter, NodeContext } from '../adapter.js';
import { App } from './app.js';
import { AppService } from './app-service.js';
import { createHandler } from './listener.js';
import { memberSink } from './member-webhooks.js';
import { occupancySink } from './occupancy-webhooks.js';
import { serveSubscriberCounts } from './subscriber-counts.js';

/** The apps of each node in this process. */
const servicesByNode = new WeakMap<NodeContext, readonly AppService[]>();

export const pusher: Adapter = {
  start(node) {
    const configs = pusherApps(node.config.servers);
    const services = configs.map((config) => new AppService(node, new App(config, configs)));
    servicesByNode.set(node, services);
    serveSubscriberCounts(node.mesh);
    for (const service of services) node.mesh.onOccupancy(occupancySink(service));
    return { presence: memberSink(services) };
  },
  protocols: {
    pusher: {
      listen(node, server) {
        const ids = server.apps.map(({ id }) => id);
        const services = servicesByNode.get(node)?.filter(({ app }) => ids.includes(app.config.id)) ?? [];
        return node.gateway.listenWebSocket(server, createHandler(server, services, node.log));
      },
      accessMode: () => 'app signature',
    },
  },
};
