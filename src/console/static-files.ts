/**
 * Static files on the API port: the console at "/", its assets under "/console/", and the Centrifugo browser client at
 * `/centrifuge.js`. The files are read once at startup. The console loads no external resources and uses the same API
 * as any backend.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { DROPS } from '../core/monitoring/drop-reasons.js';
import { packagePath } from '../runtime/package-path.js';

export interface ConsoleAsset {
  readonly type: string;
  readonly body: Uint8Array;
  /** True if the file needs no credentials, because the pages of an application load it. */
  readonly isPublic?: boolean;
}

const FOLDER = packagePath('src/console/assets');
const TYPES = { html: 'text/html', css: 'text/css', js: 'text/javascript', svg: 'image/svg+xml' } as const;
const FILES = readdirSync(FOLDER).filter((name) => name !== 'index.html');

const { resolve } = createRequire(import.meta.url);
/** The browser bundle from the `centrifuge` package. */
const CLIENT = join(dirname(resolve('centrifuge')), '../dist/centrifuge.js');

const assets: ReadonlyMap<string, ConsoleAsset> = new Map([
  ['/', read('index.html')],
  ['/centrifuge.js', { type: 'text/javascript; charset=utf-8', body: readFileSync(CLIENT), isPublic: true }],
  ...FILES.map((name) => [`/console/${name}`, read(name)] as const),
  ['/console/preact.js', { type: 'text/javascript; charset=utf-8', body: readFileSync(resolve('preact')) }],
  ['/console/drops.json', { type: 'application/json', body: Buffer.from(JSON.stringify(DROPS)) }],
]);

function read(name: string): ConsoleAsset {
  const type = TYPES[name.split('.')[1] as keyof typeof TYPES];
  return { type: `${type}; charset=utf-8`, body: readFileSync(join(FOLDER, name)) };
}

/** Returns the static file for a URL path, or null if there is none. */
export function consoleAsset(path: string): ConsoleAsset | null {
  return assets.get(path) ?? null;
}
