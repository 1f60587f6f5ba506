/** Offers each method of the table under its own name, with its parameters and its result unchanged. */
import { nearest } from '../../config/errors.js';
import { MeshError } from '../../errors.js';
import type { Endpoint } from '../dispatcher.js';
import { excerpt } from '../json.js';
import { METHODS, type Method } from '../methods/table.js';

function endpointOf(method: Method): Endpoint {
  const presenter = { result: method.encode ?? ((result: unknown): string => JSON.stringify(result)) };
  return {
    method,
    roles: method.roles,
    audited: method.audit === false ? undefined : ({ params }) => [method, params],
    run: (dispatcher, { params, source }, call, respond) =>
      dispatcher.run(method, method.keepSource?.(params, source) ?? params, call, presenter, respond),
  };
}

export const ENDPOINTS: ReadonlyMap<string, Endpoint> = new Map(
  Object.values(METHODS).map((method) => [method.name, endpointOf(method)]),
);

export function noSuchMethod(name: string): MeshError {
  const meant = nearest(name.slice(0, 100), [...ENDPOINTS.keys()]);
  return new MeshError(
    'no_such_method',
    `no such method: ${excerpt(name)}${meant ? `; did you mean "${meant}"?` : ''}`,
  );
}
