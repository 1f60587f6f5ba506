/** Authenticates gRPC calls from their `authorization` metadata, and maps errors to gRPC statuses. */
import grpc, { type Metadata, type ServerInterceptor, type StatusObject } from '@grpc/grpc-js';
import { ERRORS, type MeshError } from '../../errors.js';
import { remoteEndpoint } from '../../net/address.js';
import { ANONYMOUS, type Principal } from '../auth/authenticator.js';
import type { RequestGuard } from '../auth/request-guard.js';

export interface Known {
  readonly caller: Principal;
  readonly address: string;
}

/** The caller of each call, keyed by the call's metadata object. */
export type Callers = WeakMap<Metadata, Known>;

export const HEALTH_PATH = '/grpc.health.v1.Health/';
const REFLECTION_PATH = '/grpc.reflection.';
const NOBODY: Known = { caller: ANONYMOUS, address: '' };

export function callerOf(callers: Callers, metadata: Metadata): Known {
  return callers.get(metadata) ?? NOBODY;
}

/** Creates the authentication interceptor. `beforeHealth` runs before each health check to refresh the status. */
export function loginInterceptor(gate: RequestGuard, callers: Callers, beforeHealth: () => void): ServerInterceptor {
  return (method, call) => {
    const isHealth = method.path.startsWith(HEALTH_PATH);
    if (isHealth) beforeHealth();
    return new grpc.ServerInterceptingCall(call, {
      start(next) {
        next({
          onReceiveMetadata(metadata, go) {
            const address = gate.clients.of(remoteEndpoint(call.getConnectionInfo()), () => ({
              xForwardedFor: metadata.get('x-forwarded-for').join(', '),
              forwarded: metadata.get('forwarded').join(', '),
            }));
            if (isHealth && gate.access.metricsOpen) return go(metadata);
            const authorization = String(metadata.get('authorization')[0] ?? '');
            gate.access.login(authorization, address, (error, caller) => {
              const reads = isHealth || method.path.startsWith(REFLECTION_PATH);
              const refused = error ?? (reads ? gate.access.refusal(caller, 'read') : null);
              if (refused !== null) {
                gate.failed(refused);
                return call.sendStatus(statusOf(refused));
              }
              callers.set(metadata, { caller, address });
              go(metadata);
            });
          },
        });
      },
    });
  };
}

/** Converts an API error to a gRPC status. */
export function statusOf(error: MeshError): StatusObject {
  const metadata = new grpc.Metadata();
  metadata.set('lumesh-code', String(error.code));
  if (error.retryAfter !== undefined) metadata.set('retry-after', String(error.retryAfter));
  return { code: grpc.status[ERRORS[error.kind].grpc], details: error.message, metadata };
}
