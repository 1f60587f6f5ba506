/** Loads a configuration again whenever a file changes that was read for it, secrets and certificates included. */
import { setSharedInterval } from '../runtime/timers.js';
import { ConfigError } from './errors.js';
import { FilePoller } from './file-poller.js';
import { type Loaded, loadConfig, type Origins } from './load.js';

const LOOK_MS = 1000;

export interface Followed {
  /** Loads at once, as SIGHUP asks for. */
  reload(): void;
  stop(): void;
}

export function watchConfig(
  origins: Origins,
  loaded: Loaded,
  take: (changed: Loaded) => void,
  refuse: (error: ConfigError) => void,
): Followed {
  const changes = new FilePoller();
  let { files } = loaded;
  const reload = (): void => {
    try {
      const changed = loadConfig(origins);
      files = changed.files;
      take(changed);
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      // The mistake may be mended in a file that only the refused version names.
      files = new Map([...files, ...error.files]);
      refuse(error);
    }
  };
  const look = (): void => {
    const now = changes.since(files);
    if (now === null) return;
    files = now;
    reload();
  };
  return { reload, stop: setSharedInterval(LOOK_MS, look) };
}
