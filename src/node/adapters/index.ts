/**
 * Where a new way into the mesh is put in. Each is one line here: a port for back ends that speak another system's protocol, or a
 * protocol of client ports. What it does lives in a folder of its own in src/adapters/, and knows only the roles that it asks for.
 */

import type { AdapterHost, AdapterListener } from '../../api/adapter-host.js';
import type { Transport } from '../../api/auth/request-guard.js';
import type { HttpAdapter } from '../../api/http/adapter.js';
import type { ServerConfig } from '../../config/schema.js';
import type { Listening } from '../../gateway/gateway.js';
import type { Script } from '../../scripting/script.js';
import { listenCentrifuge } from './centrifuge.js';
import { createCentrifugeApi } from './centrifuge-api.js';
import type { ClientDoorParts, DoorParts, HttpDoorParts } from './deps.js';
import { createRedisDoor } from './redis.js';

/** Ports for back ends. They open, drain and close with the API's own ports. */
const API_DOORS: readonly (readonly [Transport, (parts: DoorParts) => AdapterListener])[] = [
  ['redis', createRedisDoor],
];

export function createApiDoors(
  parts: Omit<DoorParts, 'entrance'>,
  entranceOf: (transport: Transport) => AdapterHost,
): AdapterListener[] {
  return API_DOORS.map(([transport, create]) => create({ ...parts, entrance: entranceOf(transport) }));
}

/** HTTP APIs of other systems, on the API port. */
const HTTP_DOORS: readonly ((parts: HttpDoorParts) => HttpAdapter)[] = [createCentrifugeApi];

export function createHttpDoors(parts: HttpDoorParts): HttpAdapter[] {
  return HTTP_DOORS.map((create) => create(parts));
}

type Listen = (parts: ClientDoorParts, server: ServerConfig, script: Script) => Promise<Listening>;

/** Ports for clients, by `servers[].protocol`. */
const CLIENT_PROTOCOLS: Readonly<Record<ServerConfig['protocol'], Listen>> = {
  websocket: ({ gateway }, server, script) => gateway.listenWebSocket(server, script),
  socket: ({ gateway }, server, script) => gateway.listenSocket(server, script),
  centrifuge: listenCentrifuge,
};

export function listenForClients(parts: ClientDoorParts, server: ServerConfig, script: Script): Promise<Listening> {
  return CLIENT_PROTOCOLS[server.protocol](parts, server, script);
}
