/** How adapters of other protocols let back ends in: by the API's logins, roles and limits; and what the API asks of such an adapter. */
import type { Socket } from 'node:net';
import type { MeshError } from '../errors.js';
import type { FairScheduler } from '../flow-control/fair-scheduler.js';
import type { SharedBudget } from '../flow-control/outbound-budget.js';
import type { Endpoint } from '../net/address.js';
import type { LoginDone, Principal, Role } from './auth/authenticator.js';
import type { RequestGuard, Transport } from './auth/request-guard.js';
import type { TlsContext } from './tls-context.js';

export interface AdapterHost {
  /** Connections work by turns with all others of the API. */
  readonly shares: Pick<FairScheduler, 'wake' | 'forget' | 'keeps'>;
  /** The node-wide limit of send buffers. */
  readonly outbound: SharedBudget;
  /**
   * Calls `taken` when a connection that was accepted is a client's: a trusted proxy has said whom it speaks for (PROXY protocol),
   * and what is read and written is what TLS leaves of it. The socket may be paused then.
   */
  accept(raw: Socket, taken: (socket: Socket, client: Endpoint) => void): void;
  /** Nobody has to log in: there are no users. */
  readonly open: boolean;
  /** `done` is called once, perhaps at once. */
  login(name: string, password: string, address: string, done: LoginDone): void;
  /** Counts a call, and says why it may not run; null when it may. */
  refusal(caller: Principal, address: string, role: Role): MeshError | null;
  /** Whether a login still counts, and has that role where one is named: users may have changed. */
  isValid(caller: Principal, role?: Role): boolean;
  /** Counts an error that a back end was answered with. */
  failed(error: MeshError): void;
}

/** A port of another protocol. It opens, drains and closes with the API's own. */
export interface AdapterListener {
  readonly transport: Transport;
  /** False if the configuration turns the port off. */
  readonly isEnabled: boolean;
  readonly port: number;
  /** Open connections. */
  readonly connections: number;
  /** Throws a MeshError that names the setting when the port cannot be had. */
  listen(): Promise<void>;
  /** Users have changed. */
  recheck(): void;
  /** Takes no more connections. Returns those that there are: `end` answers what is under way, and closes. */
  stopListening(): readonly { end(): void }[];
  /** Ends those that are still there, and gives them `graceMs`. */
  close(graceMs: number): Promise<void>;
}

/** The entrance of one transport; calls are counted under its name. */
export function entranceOf(
  gate: RequestGuard,
  certificate: TlsContext,
  shares: FairScheduler,
  outbound: SharedBudget,
  transport: Transport,
): AdapterHost {
  return {
    shares,
    outbound,
    accept: (raw, taken) => gate.clients.accept(raw, (client) => taken(certificate.secured(raw), client)),
    get open() {
      return gate.access.open;
    },
    login: (name, password, address, done) => gate.access.loginAs({ name, password }, address, done),
    refusal: (caller, address, role) => gate.refusal(transport, caller, address, role),
    isValid: (caller, role) => gate.access.isValid(caller, role),
    failed: (error) => gate.failed(error),
  };
}
