/** Reloads the configuration when its file, a secret file or a certificate changes. */
import { setSharedInterval } from '../runtime/timers.js';
import { ConfigError } from './errors.js';
import { FilePoller } from './file-poller.js';
import { type Loaded, loadConfig, type Origins } from './load.js';

const POLL_INTERVAL_MS = 1000;

export interface ConfigWatcher {
  /** Reloads immediately, as on SIGHUP. */
  reload(): void;
  stop(): void;
}

export function watchConfig(
  origins: Origins,
  loaded: Loaded,
  onReload: (changed: Loaded) => void,
  onError: (error: ConfigError) => void,
): ConfigWatcher {
  const changes = new FilePoller();
  let { files } = loaded;
  const reload = (): void => {
    try {
      const changed = loadConfig(origins);
      files = changed.files;
      onReload(changed);
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      // Also watch the files that only the rejected version refers to, because the fix may be in one of them.
      files = new Map([...files, ...error.files]);
      onError(error);
    }
  };
  const poll = (): void => {
    const now = changes.since(files);
    if (now === null) return;
    files = now;
    reload();
  };
  return { reload, stop: setSharedInterval(POLL_INTERVAL_MS, poll) };
}
