/** Serves `/healthz` and `/readyz` over HTTP/2, for proxies that send their health checks to the gRPC port itself. */
import { ERRORS } from '../../errors.js';
import { NO_CHANNELS } from '../auth/authenticator.js';
import type { RequestGuard } from '../auth/request-guard.js';
import { addressOf } from './auth-interceptor.js';
import type { StreamHandler } from './grpc-js-internals.js';

/** Returns the handlers by method and path. A response has only a status. */
export function httpProbes(guard: RequestGuard): [request: string, handler: StreamHandler][] {
  const probe =
    (isHealthy: () => boolean): StreamHandler =>
    (stream, headers) => {
      const respond = (status: number): void => {
        if (!stream.closed && !stream.destroyed) stream.respond({ ':status': status }, { endStream: true });
      };
      const report = (): void => respond(isHealthy() ? 200 : 503);
      stream.resume();
      if (guard.access.healthOpen) return report();
      guard.access.login(headers.authorization ?? '', addressOf(guard, stream, headers), (error, caller) => {
        const refused = error ?? guard.access.refusal(caller, ['read', 'metrics'], NO_CHANNELS);
        if (refused === null) return report();
        guard.failed(refused);
        respond(ERRORS[refused.kind].status);
      });
    };
  return ['GET', 'HEAD'].flatMap((method) => [
    [`${method} /healthz`, probe(() => true)],
    [`${method} /readyz`, probe(() => guard.notReadyReasons().length === 0)],
  ]);
}
