/** `lumesh start`: one node in this process, or a supervisor of several. */
import { type Loaded, loadConfig, type Origins } from '../config/load.js';
import { watchConfig } from '../config/watch.js';
import { type RunningNode, StartError } from '../node/running-node.js';
import { CommandError, EXIT } from './exit.js';
import { onHangup, onSignals, requestShutdown } from './signals.js';
import { type Report, SHARING } from './supervisor/ipc-messages.js';
import { SupervisedNode } from './supervisor/worker-ipc.js';

export interface StartOptions {
  readonly config?: string;
  readonly set: readonly string[];
  readonly workers: number;
}

/** Set in the environment of a node that shares its ports, by the supervisor. */
const { [SHARING]: sharing, ...env } = process.env;

/** Runs until a signal ends it. Throws before anything has started when the configuration cannot be used. */
export async function start(options: StartOptions): Promise<void> {
  const origins: Origins = { file: options.config, env, flags: options.set };
  const loaded = loadConfig(origins);
  if (options.workers > 1) return (await import('./supervisor/supervisor.js')).supervise(options, loaded.config);
  const life = new Life();
  onSignals({
    leave: () => life.leave(),
    // Of a supervised node the supervisor decides it: a signal to the whole group is one wish, and comes to each twice.
    endNow: () => sharing === undefined && process.exit(EXIT.refused),
  });
  process.on('disconnect', requestShutdown);
  const { createNodeFrom } = await import('../node/index.js');
  try {
    const siblings = sharing === undefined ? undefined : new SupervisedNode();
    const node = await createNodeFrom(loaded, {
      share: siblings !== undefined,
      siblings,
      processes: Number(sharing ?? 1),
    });
    if (loaded.file === undefined)
      node.log.info(
        'no configuration file is in use; settings have their defaults unless a variable or flag sets them',
      );
    else node.log.info('using configuration file', { file: loaded.file });
    takeOverChanges(origins, loaded, node);
    endOnBugs(node);
    await life.of(node);
  } catch (error) {
    if (error instanceof StartError) throw new CommandError(EXIT.usage, error.message);
    throw error;
  } finally {
    // Whoever forked us hears the rest from our exit code; an open IPC channel would keep us alive. Our own disconnect is no wish to end.
    process.off('disconnect', requestShutdown);
    if (process.connected) process.disconnect();
  }
}

/** A node that nobody could use yet need not be waited for; how long it may take to tell its peers. */
const LEAVE_EARLY_MS = 2000;

/** A node from its making to its end, which may be asked for at any moment. */
class Life {
  private node: RunningNode | null = null;
  private isReady = false;
  private leaving = false;

  /** Ends when the node has been closed; fails when it cannot open its clients' ports. */
  async of(node: RunningNode): Promise<void> {
    this.node = node;
    try {
      await node.ready;
      this.isReady = true;
      const report: Report = { kind: 'ready', addresses: node.addresses };
      if (process.connected) process.send?.(report);
    } catch (error) {
      if (!this.leaving) throw error;
    }
    await node.closed;
    const by = node.mesh.replacedBy;
    if (by !== null)
      throw new CommandError(
        EXIT.replaced,
        `the name ${node.addresses.id} is taken by another process, at ${by.address}`,
      );
  }

  /** Leaves the mesh politely. What is only being built has told nobody of itself: that just ends. */
  leave(): void {
    if (this.node === null) process.exit(EXIT.done);
    if (!this.isReady) setTimeout(() => process.exit(EXIT.done), LEAVE_EARLY_MS).unref();
    this.leaving = true;
    void this.node.close();
  }
}

/** What nobody caught is a bug: one clear line, and an end that whoever restarts processes can see. */
function endOnBugs(node: RunningNode): void {
  process.on('uncaughtException', (error) => {
    node.log.error('this is a bug; the process ends', { error: error.message, stack: error.stack });
    process.exit(EXIT.bug);
  });
}

/** Live settings are taken over on SIGHUP and when a file changes; a broken one changes nothing, and the log says why. */
function takeOverChanges(origins: Origins, loaded: Loaded, node: RunningNode): void {
  const { reload } = watchConfig(
    origins,
    loaded,
    (changed) => node.reload(changed),
    ({ problems }) =>
      node.log.error('the changed configuration cannot be used, the running one stays', {
        event: 'settings_refused',
        problems,
      }),
  );
  onHangup(reload);
}
