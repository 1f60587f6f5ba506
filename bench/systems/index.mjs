/**
 * The systems under test. `start(nodes, { tls })` starts one. `version()` returns null if it is not installed, and may first download and
 * build it (lib/go-program.mjs).
 */
import { startBare } from './bare.mjs';
import { centrifugoVersion, startCentrifugeAdapter, startCentrifugo } from './centrifugo.mjs';
import { startLumesh } from './lumesh.mjs';
import { natsVersion, startNats } from './nats.mjs';
import { redisVersion, startRedis, startRedisAdapter } from './redis.mjs';
import { socketioVersion, startSocketio } from './socketio.mjs';
import { startWs, wsVersion } from './ws.mjs';

export const LUMESH = { name: 'lumesh', start: (nodes, { tls } = {}) => startLumesh(nodes, {}, tls ? { tls } : {}) };
export const CENTRIFUGE_ADAPTER = { name: 'lumesh', start: startCentrifugeAdapter };
export const REDIS_ADAPTER = { name: 'lumesh', start: startRedisAdapter };

export const NATS = { name: 'NATS', start: startNats, version: natsVersion };
export const CENTRIFUGO = { name: 'Centrifugo with Redis', start: startCentrifugo, version: centrifugoVersion };
export const REDIS = { name: 'Redis', start: startRedis, version: () => redisVersion() && `redis ${redisVersion()}` };
export const SOCKET_IO = { name: 'Socket.IO with Redis', start: startSocketio, version: socketioVersion };
export const WS = { name: 'ws', start: () => startWs(), version: wsVersion };
/** Always runs as one process, whatever the number of nodes. */
export const BARE = { name: 'Bare uWebSockets.js', start: () => startBare() };
