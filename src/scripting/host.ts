/** What a script may do to the world outside its VM. node/script-host.ts provides it; tests have a fake in test/scripting/fake-host.ts. */
import type { Connection } from '../core/connection.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { ClientSubscribeOptions, PublishResult, SubscribeOutcome } from '../core/message.js';
import type { Log, Meter } from '../core/ports.js';
import type { InboundBudget } from '../flow-control/inbound-budget.js';

/** What a script needs of a client's connection. */
export type ScriptConnection = Omit<
  Connection,
  'contexts' | 'door' | 'deliver' | 'bufferedBytes' | 'ageSeconds' | 'maxSubscriptions' | 'maxPatterns'
>;

/** `length`: values that wait in the topic now; `error`: why this one was refused, in words for the script. */
export type PushOutcome =
  | { readonly ok: true; readonly length: number }
  | { readonly ok: false; readonly error: string };

export interface ScriptHost extends Pick<Mesh, 'positionOf' | 'history' | 'presence'> {
  readonly log: Log;
  readonly meter: Meter;
  /** Bounds what clients have sent and nobody has handled; absent: only each by itself is bounded. */
  readonly unfinished?: InboundBudget;
  /**
   * `done` is called once, later or at once. The channel was checked by the caller with core/channel-name.ts; a pattern goes by its
   * name (core/pattern.ts).
   */
  subscribe(
    connection: ScriptConnection,
    channel: string,
    done: (outcome: SubscribeOutcome) => void,
    wish?: ClientSubscribeOptions,
  ): void;
  /** Its `user` or `info` has changed: it is shown as that from now on, also where it is already. */
  shown(connection: ScriptConnection): void;
  unsubscribe(connection: ScriptConnection, channel: string): void;
  /** Takes the connection off all its channels, or all its patterns. */
  unsubscribeAll(connection: ScriptConnection, kind: 'channel' | 'pattern'): void;
  /** `data` is the host's from here on. `done` is null where nobody waits for the counts. Returns an error text, null when accepted. */
  publish(
    channel: string,
    data: Uint8Array,
    binary: boolean,
    done: ((result: PublishResult) => void) | null,
    options?: { readonly key?: string; readonly traceparent?: string },
  ): string | null;
  /** Sends to one client of any node. `done(null)` when it was handed over, else the reason in words. */
  send(clientId: string, data: Uint8Array, binary: boolean, done: (error: string | null) => void): void;
  /** A connection of this node. */
  connection(clientId: string): ScriptConnection | undefined;
  /** Appends to this node's queue; `json` is the value as JSON text. */
  queuePush(topic: string, clientId: string, json: string): PushOutcome;
}
