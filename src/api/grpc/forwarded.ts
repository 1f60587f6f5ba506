/** Detects gRPC calls that a proxy has forwarded. */
import type { Metadata } from '@grpc/grpc-js';

/** The headers need no trusted source, because they only affect that call. */
export function isForwarded(request: Metadata): boolean {
  return request.get('x-forwarded-for').length > 0 || request.get('forwarded').length > 0;
}
