/** Detects gRPC calls that a proxy has forwarded. */
import type { Metadata } from '@grpc/grpc-js';

/** Returns true if the call has a proxy's headers. A client that forges them affects only its own call. */
export function isForwarded(request: Metadata): boolean {
  return request.get('x-forwarded-for').length > 0 || request.get('forwarded').length > 0;
}
