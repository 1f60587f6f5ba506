/** The query parameter `calls` of `/ws/v2`, which decides whether the calls of a connection can delay each other. */
import { MeshError, notExecuted } from '../../errors.js';
import { ParameterError } from '../methods/parse.js';

/**
 * `ordered` calls take effect in order, so an overloaded node stops reading the whole connection. `independent` calls wait in
 * the admission queue, by channel, as HTTP requests do.
 */
export type CallMode = 'ordered' | 'independent';

export function parseCallMode(query: string): CallMode | MeshError {
  const [mode = 'ordered', ...others] = new URLSearchParams(query).getAll('calls');
  if (others.length === 0 && (mode === 'ordered' || mode === 'independent')) return mode;
  return new ParameterError('calls', 'expected one value, either "ordered" or "independent"');
}

export function needsOrderedCalls(method: string): MeshError {
  const text = `${method} is not available with calls=independent; connect without that parameter`;
  return notExecuted(new MeshError('no_such_method', text));
}
