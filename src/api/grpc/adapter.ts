/** Another system's gRPC API on the gRPC port: behind the same logins, roles and limits, with that system's own messages. */
import type { ServiceDefinition } from '@grpc/grpc-js';
import type { MeshError } from '../../errors.js';
import type { Role } from '../auth/authenticator.js';

export interface GrpcAdapter {
  /** Its methods by name; each has one request and one response. */
  readonly service: ServiceDefinition;
  /** `may` counts a call and says why it may not run, null when it may. `answer` is called once. */
  call(
    method: string,
    request: object,
    may: (role: Role) => MeshError | null,
    answer: (response: object) => void,
  ): void;
}
