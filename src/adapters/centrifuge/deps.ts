/** The subset of a node that the adapter uses. */
import type { FramedConnection } from '../../core/connection.js';
import type { Mesh as WholeMesh } from '../../core/mesh/mesh.js';
import type { Clock, Log, Meter, Random, Subscriber } from '../../core/ports.js';

/** A client's socket. */
export interface Socket extends Omit<Subscriber, 'isOpen'>, Pick<FramedConnection, OfLine> {
  /** The adapter's own notes: its Client. */
  adapter: unknown;
}

type OfLine =
  | 'remoteAddress'
  | 'isOpen'
  | 'user'
  | 'info'
  | 'write'
  | 'writeMissed'
  | 'replay'
  | 'setView'
  | 'close'
  | 'pause'
  | 'resume';

export type Mesh = Pick<
  WholeMesh,
  'subscribe' | 'unsubscribe' | 'publish' | 'hasPresence' | 'setPresence' | 'presence' | 'hasHistory' | 'history'
>;

/** Plain values that a callback returned: strings and nested tables as bytes, a table's fields by name. */
export type Answer = null | boolean | number | Buffer | ReadonlyMap<string, null | boolean | number | Buffer>;

export type Headers = readonly (readonly [string, string])[];

export interface Script<Client = Socket> {
  /** Before anything is asked about a client. */
  begin(socket: Client): void;
  /** From here on `on_disconnect` is called at its end. */
  letIn(socket: Client): void;
  defines(callback: string): boolean;
  /** Whether one more command of that client may be carried out in this turn of the event loop: others have theirs, too. */
  mayGoOn(socket: Client): boolean;
  ask(
    socket: Client,
    question: {
      readonly name: string;
      readonly args: readonly unknown[];
      readonly headers?: Headers;
      readonly whole?: boolean;
      readonly concurrent?: boolean;
      /** Null: the callback failed, and the log says why. */
      done(answers: readonly Answer[] | null): void;
    },
  ): void;
  closed(socket: Client, error: string | null): void;
}

export interface AdapterDeps {
  readonly mesh: Mesh;
  readonly script: Script;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly meter: Meter;
  /** Seconds since 1970, as tokens count them. */
  readonly unixTime: () => number;
}
