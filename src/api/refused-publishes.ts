/** Reports the publish calls that the API refuses before they reach the mesh, so that traces show them. */
import type { MeshError } from '../errors.js';
import type { Backplane } from './backplane.js';
import type { Fields } from './methods/declaration.js';
import { ParameterError } from './methods/parse.js';

/** Matches the name of a method that publishes, and its path in each HTTP and gRPC API. */
const PUBLISHING = /(^|\/)(publish(WithKey|Stream)?|broadcast|batch|map[._]?(set|publish|remove|clear))$/i;
/** Matches the paths that serve every method: Centrifugo's legacy endpoint and the WebSocket API. */
const ANY_METHOD = /^\/(api|ws\/v\d)$/;

export interface AttemptedCall {
  /** The name of the method, or the path of the request. */
  readonly method: string;
  readonly address?: string;
  /** The unvalidated parameters in either version of the API, if they have been read. */
  readonly params?: Fields;
}

/** Does nothing for methods that do not publish. */
export function reportRefusedCall(
  { publishObserver }: Pick<Backplane, 'publishObserver'>,
  { method, address, params = {} }: AttemptedCall,
  error: MeshError,
): void {
  const isPublish = PUBLISHING.test(method);
  if (!isPublish && !ANY_METHOD.test(method)) return;
  const text = withoutData(error) + (isPublish ? '' : ` (at ${method}, which also serves other methods)`);
  publishObserver?.refused({ channels: channelsIn(params), address, reason: error.kind, text });
}

const listOf = (value: unknown) => (Array.isArray(value) ? value : []);

function channelsIn({ channel, channels, c, publishes, mapWrites }: Fields): readonly unknown[] {
  const items = listOf(publishes).concat(listOf(mapWrites));
  if (items.length > 0) return items.map((one) => (one?.set ?? one?.remove ?? one)?.channel);
  const named = channel ?? channels ?? c;
  return Array.isArray(named) ? named : [named];
}

/** The message of a validation error can quote the request, so only the name of the field is kept. */
function withoutData(error: MeshError): string {
  if (error.kind !== 'invalid_argument') return error.message;
  return error instanceof ParameterError && error.field !== ''
    ? `the field ${error.field} is missing, unknown or invalid`
    : 'the request is malformed or has an invalid field';
}
