/** The systems under test. `start(nodes)` starts one, and `version()` returns null if it is not installed. */
import { packageVersion } from '../lib/programs.mjs';
import { startBare, startBareCluster, startWs } from './bare.mjs';
import { centrifugoVersion, startCentrifugo } from './centrifugo.mjs';
import { startLumesh } from './lumesh.mjs';
import { natsVersion, startNats } from './nats.mjs';
import { startSocketio } from './socketio.mjs';

export const LUMESH = { name: 'lumesh', start: (nodes) => startLumesh(nodes) };

export const NATS = { name: 'NATS', start: startNats, version: natsVersion };
export const CENTRIFUGO = { name: 'Centrifugo', start: startCentrifugo, version: centrifugoVersion };
export const BARE_CLUSTER = { name: 'Bare cluster', start: startBareCluster };

// The following systems always run as one process, whatever the number of nodes.
export const SOCKET_IO = {
  name: 'Socket.IO',
  start: startSocketio,
  version: () => `Socket.IO ${packageVersion('socket.io')}`,
};
export const WS = { name: 'ws', start: startWs, version: () => `ws ${packageVersion('ws')}` };
export const BARE = { name: 'Bare uWebSockets.js', start: startBare };
