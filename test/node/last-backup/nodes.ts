/** Nodes in this process that a test can stop and start again with the same data directories. */
import { join } from 'node:path';
import type { Test } from 'tap';
import type { RunningNode } from '../../../src/node/running-node.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';
import { post, quietLog, startNode } from '../cluster.js';

export const FILE = '.lumesh.last-backup';
export const [MONDAY, TUESDAY, WEDNESDAY] = [4, 5, 6].map((day) => `2024-03-0${day}T02:00:00.250Z`);

export class Nodes {
  readonly running = new Map<string, RunningNode>();
  readonly lines: { level: string; message: string }[] = [];
  clusterId = '';
  private readonly root: string;

  private constructor(
    t: Test,
    private readonly bootstrap: number,
  ) {
    this.root = temporaryDirectory(t);
    t.teardown(() => this.stopAll());
  }

  /** Starts a settled cluster. */
  static async start(t: Test, ...ids: string[]): Promise<Nodes> {
    const nodes = new Nodes(t, ids.length);
    await nodes.start(...ids);
    await nodes.settled();
    nodes.clusterId = nodes.running.get(ids[0]).mesh.storage.status().clusterId;
    return nodes;
  }

  directoryOf(id: string): string {
    return join(this.root, id);
  }

  apiOf(id: string): string {
    return this.running.get(id).addresses.api;
  }

  /** The node `gateway` has no data directory. */
  async start(...ids: string[]): Promise<void> {
    for (const id of ids) {
      const seeds = [...this.running.values()].slice(0, 1).map(({ addresses }) => addresses.peers);
      const storage = { directory: this.directoryOf(id), bootstrap: this.bootstrap, coldStartSeconds: 1 };
      const settings = { cluster: { seeds }, ...(id !== 'gateway' && { storage }) };
      this.running.set(id, await startNode(id, settings, quietLog(this.lines)));
    }
  }

  settled(): Promise<void> {
    const isSettled = ({ mesh }: RunningNode) => (mesh.storage.status()?.state ?? 'settled') === 'settled';
    return until(() => [...this.running.values()].every(isSettled), 'the roster is settled');
  }

  async stop(id: string): Promise<void> {
    await this.running.get(id).close();
    this.running.delete(id);
  }

  async stopAll(): Promise<void> {
    for (const { mesh } of this.running.values()) mesh.stop();
    await Promise.all([...this.running.keys()].map((id) => this.stop(id)));
  }

  async call(id: string, method: string, params = {}) {
    return JSON.parse(await post(this.running.get(id), `/v2/${method}`, params));
  }

  record(id: string, time: string, clusterId = this.clusterId) {
    return this.call(id, 'storage.backup.record', { time, clusterId });
  }

  clear(id: string) {
    return this.call(id, 'storage.backup.clearRecord');
  }

  gauge(id: string): Promise<string | null> {
    return gaugeAt(this.apiOf(id));
  }
}

/** Returns the gauge of the last backup as an ISO time, or null if it is absent. */
export async function gaugeAt(api: string): Promise<string | null> {
  const text = await (await fetch(`http://${api}/metrics`)).text();
  const seconds = /^lumesh_storage_last_backup_timestamp_seconds (.+)$/m.exec(text)?.[1];
  return seconds === undefined ? null : new Date(Math.round(Number(seconds) * 1000)).toISOString();
}
