/** A server that speaks Centrifugo's protocol, connected to the mesh and to its script. */

import { CentrifugeAdapter } from '../../adapters/centrifuge/adapter.js';
import type { Script as DoorScript } from '../../adapters/centrifuge/deps.js';
import { Emulation } from '../../adapters/centrifuge/emulation.js';
import { emulationPath, socketPaths, streamPaths } from '../../adapters/centrifuge/wire/transports.js';
import { isLoopback } from '../../config/cross-validation.js';
import type { ServerConfig } from '../../config/schema.js';
import type { FramedConnection } from '../../core/connection.js';
import type { Listening } from '../../gateway/gateway.js';
import { createRandom } from '../../runtime/clock.js';
import { version } from '../../runtime/version.js';
import type { Script } from '../../scripting/script.js';
import type { ClientDoorParts } from './deps.js';

export function listenCentrifuge(parts: ClientDoorParts, server: ServerConfig, script: Script): Promise<Listening> {
  const { gateway, mesh, clock, log, metrics: meter, takedown } = parts;
  const door = new CentrifugeAdapter(
    { ...server, access: script.access.listener, version: `lumesh ${version}`, isLoopback: isLoopback(server.bind) },
    {
      mesh,
      clock,
      random: createRandom(),
      log,
      meter,
      script: roleOf(script),
      unixTime: () => Date.now() / 1000,
    },
  );
  takedown.add(() => door.stop());
  const emulation = new Emulation(mesh, (id) => gateway.connection(id)?.door);
  return gateway.listenWebSocket(server, {
    paths: socketPaths,
    http: (prefix) => ({
      streams: streamPaths(prefix),
      messages: emulationPath(prefix),
      said: (...said) => emulation.said(...said),
    }),
    missed: (channel) => door.missed(channel, mesh.subscribersTo(channel)),
    handshake: (socket, request, done) => door.handshake(socket, request, done),
    events: (...asked) => door.events(...asked),
    message: (socket, data) => door.message(socket, data),
    closed: (socket, error) => door.closed(socket, error),
    publication: (message) => door.publication(message),
    setContextValue: (...values) => script.setContextValue(...values),
    setContext: (...values) => script.setContext(...values),
  });
}

/** The sockets that the door hands on are those that the gateway gave it. */
function roleOf(script: Script): DoorScript {
  return {
    begin: (socket) => script.begin(socket as FramedConnection),
    letIn: (socket) => script.letIn(socket as FramedConnection),
    defines: (callback) => script.defines(callback),
    mayGoOn: (socket) => script.mayGoOn(socket as FramedConnection),
    ask: (socket, question) => script.ask(socket as FramedConnection, question),
    closed: (socket, error) => script.closed(socket as FramedConnection, error),
  };
}
