/** What doors may be made of (index.ts). */
import type { AdapterHost } from '../../api/adapter-host.js';
import type { Backplane } from '../../api/backplane.js';
import type { Config } from '../../config/schema.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import type { Clock, Log, Meter } from '../../core/ports.js';
import type { Gateway } from '../../gateway/gateway.js';
import type { CleanupStack } from '../cleanup-stack.js';
import type { SubscriptionDispatch } from '../subscription-dispatch.js';

/** Those for back ends. */
export interface DoorParts {
  readonly config: Config;
  readonly mesh: Mesh;
  readonly log: Log;
  readonly meter: Meter;
  /** The API's logins, roles and limits; calls are counted under the door's transport. */
  readonly entrance: AdapterHost;
}

/** HTTP APIs on the API port, whose logins, roles and limits they have. */
export interface HttpDoorParts {
  readonly mesh: Mesh;
  readonly backplane: Backplane;
  readonly gateway: Gateway;
  readonly subscribing: SubscriptionDispatch;
}

/** Protocols of client ports. */
export interface ClientDoorParts {
  readonly gateway: Gateway;
  readonly mesh: Mesh;
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Meter;
  readonly takedown: CleanupStack;
}
