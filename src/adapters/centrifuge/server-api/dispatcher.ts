/** Authorizes, validates and runs server API calls and batches, independently of their wire format. */
import type { MeshError } from '../../../errors.js';
import { forEachBatched } from '../../../runtime/for-each-batched.js';
import { badRequest, ERRORS, type ErrorCode, notAvailable } from '../codes.js';
import { type Fields, Malformed, type Shape } from '../wire/frames.js';
import type { ServerDeps } from './deps.js';
import { BATCH_SIZE, type Done, type Request, SERVER_METHODS, unsupportedField } from './methods.js';

/**
 * Returns an error if the caller lacks the role or exceeds its rate limit, or null. Every call in a batch is checked
 * and counted.
 */
export type Authorize = (role: 'read' | 'write') => MeshError | null;

export interface Call {
  readonly method: string;
  /** Decodes the request according to the method's shape. Throws Malformed. */
  read(shape: Shape): object;
}

export type CallResult = readonly [error: ErrorCode | null, result: Fields];

export class MethodDispatcher {
  constructor(private readonly mesh: ServerDeps) {}

  run({ method, read }: Call, authorize: Authorize, done: Done): void {
    const definition = Object.hasOwn(SERVER_METHODS, method) ? SERVER_METHODS[method] : undefined;
    if (definition === undefined) return done(ERRORS.methodNotFound, {});
    const refused = authorize(definition.role);
    if (refused !== null) return done(refusalOf(refused), {});
    let request: Request;
    try {
      request = read(definition.shape) as Request;
    } catch (error) {
      if (!(error instanceof Malformed)) throw error;
      return done(badRequest(error.text), {});
    }
    const unsupported = unsupportedField(request);
    if (unsupported !== null) return done(notAvailable(unsupported), {});
    definition.run(this.mesh, request, done);
  }

  /** Runs the calls in order unless `parallel` is set, so that a call can rely on an earlier subscribe. */
  runAll(
    calls: readonly Call[],
    parallel: boolean,
    authorize: Authorize,
    done: (outcomes: readonly CallResult[]) => void,
  ): void {
    const outcomes: CallResult[] = [];
    let remaining = calls.length;
    if (remaining === 0) return done([]);
    const run = (at: number): void =>
      this.run(calls[at], authorize, (error, result) => {
        outcomes[at] = [error, result];
        if (--remaining === 0) return done(outcomes);
        if (parallel) return;
        // Defer the next call, because a long batch of synchronous calls would overflow the stack.
        const soon = (at + 1) % BATCH_SIZE === 0 ? setImmediate : queueMicrotask;
        soon(() => run(at + 1));
      });
    if (parallel) forEachBatched(calls.keys(), run, undefined, BATCH_SIZE);
    else run(0);
  }
}

const refusalOf = ({ kind, message }: MeshError): ErrorCode =>
  kind === 'overloaded' ? { ...ERRORS.tooManyRequests, message } : { ...ERRORS.permissionDenied, message };
