/** The part of a `Mesh` that operators use to inspect stored history and to repair durable history. */
import type { StorageStatus, StoredChannelInfo } from '../history/durable/model/status.js';
import {
  type Retained,
  retainedInMemory,
  retainedOnDisk,
  type StorePage,
  type StoreQuery,
} from '../history/retained.js';
import type { MeshComponents } from './components.js';

export class MeshStorage {
  constructor(private readonly parts: MeshComponents) {}

  /** Returns the state of durable history, or null if the node has no store. */
  status(): StorageStatus | null {
    return this.parts.history?.durable.storage?.status() ?? null;
  }

  /** Lists up to `limit` channels in this node's store whose names follow `after`, in the order of their UTF-8 bytes. */
  listChannels(after: string, limit: number, done: (channels: StoredChannelInfo[]) => void): void {
    const storage = this.parts.history?.durable.storage;
    if (storage) storage.disk.list(after, limit, done);
    else done([]);
  }

  /** Lists the channels in this node's store that have messages or consumers. */
  retainedOnDisk(query: StoreQuery, done: (page: StorePage) => void): void {
    const storage = this.parts.history?.durable.storage;
    if (storage) retainedOnDisk(storage.disk.store, query, done);
    else done({ channels: [], upTo: null });
  }

  /** The nodes that stored replicas in the latest term. A node without a data directory knows them too. */
  get lastStoringNodes(): readonly string[] {
    return this.parts.history?.durable.cluster.lastStoringNodes ?? [];
  }

  /** Returns the names of this node's logs in memory, including empty and internal ones. */
  namesInMemory(): string[] {
    return this.parts.history?.memory.logs.names() ?? [];
  }

  /**
   * Returns true if the log in memory has entries. Unlike the much slower `retainedInMemory`, it counts an empty map.
   */
  hasEntriesInMemory(channel: string): boolean {
    return this.parts.history?.memory.logs.hasEntries(channel) ?? false;
  }

  retainedInMemory(channel: string): Retained | null {
    const { history } = this.parts;
    return history && retainedInMemory(history.memory.logs, channel);
  }

  /** True while this node receives its first replicas. It serves clients, but no other node should be stopped yet. */
  get isCatchingUp(): boolean {
    return this.parts.history?.durable.storage?.agent.readiness.isCatchingUp ?? false;
  }

  /**
   * Declares the missing disk of a node permanently lost, so that durable channels stop waiting for it. Returns an error
   * message if the request is refused. The request takes effect when the next roster forms.
   */
  forgetNode(nodeId: string): string | null {
    const storage = this.parts.history?.durable.storage;
    return storage ? storage.agent.forget(nodeId) : `cannot forget ${nodeId}: ${this.noStorage()}`;
  }

  /** Replaces the replicas of a stopped node without waiting for its return. Returns an error message if it is not away. */
  removeNode(nodeId: string): string | null {
    const storage = this.parts.history?.durable.storage;
    return storage ? storage.agent.remove(nodeId) : `cannot remove ${nodeId}: ${this.noStorage()}`;
  }

  /** Returns the end of a sentence that names some members with data directories, or '' if there are none. */
  suggestNodes(): string {
    const nodes = this.parts.peers.inView
      .filter(({ hasDisk, session }) => session !== null && hasDisk)
      .map(({ nodeId, record: { api } }) => (api === '' ? nodeId : `${nodeId} (API at ${api})`));
    return nodes.length === 0 ? '' : `, such as ${nodes.sort().slice(0, 3).join(' or ')}`;
  }

  private noStorage(): string {
    return `the request reached ${this.parts.context.selfId}, which has no storage.directory; send it to a node that has one${this.suggestNodes()}`;
  }
}
