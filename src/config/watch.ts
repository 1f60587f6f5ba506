/** Reloads the configuration when its file, a secret file or a certificate changes. */
import { setSharedInterval } from '../runtime/timers.js';
import { ConfigError } from './errors.js';
import { FilePoller } from './file-poller.js';
import { type Loaded, loadConfig, type Origins } from './load.js';

const LOOK_MS = 1000;

export interface Followed {
  /** Reloads immediately, as on SIGHUP. */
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
      // Also watch the files that only the rejected version refers to, because the fix may be in one of them.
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
