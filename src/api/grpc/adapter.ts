/** A compatibility gRPC service on the gRPC port. It shares the API's authentication, roles and limits. */
import type { ServiceDefinition } from '@grpc/grpc-js';
import type { Authorize } from '../auth/authenticator.js';

export interface GrpcAdapter {
  /** The service definition. All methods are unary. */
  readonly service: ServiceDefinition;
  /**
   * Handles a call and invokes `respond` once. `authorize` counts the call and returns an error if it is not allowed.
   */
  call(method: string, request: object, authorize: Authorize, respond: (response: object) => void): void;
}
