/** What the server API asks of the node. index.ts connects it. */
import type { Mesh } from '../../../core/mesh/mesh.js';
import type { PublishResult } from '../../../core/message.js';
import type { ControlCommand } from './control-commands.js';

interface Node {
  readonly nodeId: string;
  readonly version: string;
  /** null where it did not answer in time. */
  readonly connections: number | null;
  readonly channels: number | null;
  readonly subscriptions: number | null;
  readonly figures: { readonly seconds: number } | null;
}

interface ChannelPage {
  readonly channels: readonly { readonly channel: string; readonly subscribers: number }[];
  /** Null: there are no more. */
  readonly next: string | null;
}

export interface ServerDeps
  extends Pick<Mesh, 'hasPresence' | 'hasHistory' | 'membersLacking' | 'presence' | 'history' | 'removeHistory'> {
  /** `data` belongs to the mesh from here on. Returns why it cannot be accepted now, null when it was; then `done` is called once. */
  publish(
    channel: string,
    data: Uint8Array,
    binary: boolean,
    done: (result: PublishResult) => void,
    options: { readonly key?: string; readonly headers: string; readonly skipHistory: boolean },
  ): string | null;
  /** Those that match a pattern; empty: all. */
  channels(pattern: string, limit: number, done: (page: ChannelPage) => void): void;
  nodes(done: (nodes: readonly Node[]) => void): void;
  /** Every node carries it out; `done` is told what went wrong on one of them, else null. */
  order(order: ControlCommand, done: (problem: string | null) => void): void;
}
