/** Lists the Lua API modules other than connections and timers, in the order in which their Lua files run. */

import type { ScriptHost } from '../host.js';
import type { ScriptAccess } from '../script-access.js';
import type { ScriptOptions } from '../script-options.js';
import { access } from './access.js';
import { api } from './api.js';
import { connmix } from './connmix.js';
import { http } from './http.js';
import { json } from './json.js';
import { jwt } from './jwt.js';
import { log, print } from './log.js';
import { map } from './map.js';
import { mapUpdate } from './map-update.js';
import { mesh } from './mesh.js';
import type { ModuleFactory } from './module.js';
import { os } from './os.js';
import { presence } from './presence.js';
import { queue } from './queue.js';
import { redis } from './redis.js';
import { server } from './server.js';
import { pure } from './utilities.js';

/** Creates a module that consists only of a file in ../lua. */
export const luaModule =
  (lua: string): ModuleFactory =>
  () => ({ lua });

export function library(options: ScriptOptions, host: ScriptHost, scriptAccess: ScriptAccess): ModuleFactory[] {
  return [
    luaModule('lua51'),
    ...(options.dialect === 'connmix' ? [connmix] : []),
    luaModule('bit'),
    os,
    print,
    log,
    json,
    pure,
    jwt((claims, connection) => scriptAccess.checkOwnToken(claims, connection)),
    http(options.http),
    redis(options.redis),
    server(options, scriptAccess),
    access(scriptAccess, host),
    mesh(host),
    map(host, scriptAccess.listener),
    mapUpdate(host),
    presence(host),
    queue(host),
    api(host),
  ];
}
