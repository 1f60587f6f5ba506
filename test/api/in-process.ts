/** Calls the API's methods without a socket, on a fake backplane. */

import { ANONYMOUS, type Principal } from '../../src/api/auth/authenticator.js';
import { ClientAddressResolver } from '../../src/api/auth/client-address.js';
import { RequestGuard } from '../../src/api/auth/request-guard.js';
import { Dispatcher, type Endpoint } from '../../src/api/dispatcher.js';
import { describeError } from '../../src/api/methods/error.js';
import { ENDPOINTS } from '../../src/api/v2/endpoints.js';
import { schema } from '../../src/config/schema.js';
import { AuditLog } from '../../src/core/monitoring/audit-log.js';
import { fakeAdmin } from './fake-admin.js';
import { FakeBackplane } from './fake-backplane.js';

export const PASSWORD = 'secret';

/** Each user has the password PASSWORD. */
export function inProcess(users: readonly object[] = []) {
  const mesh = new FakeBackplane();
  const access = schema.shape.access.parse({ users: users.map((user) => ({ password: PASSWORD, ...user })) });
  const guard = new RequestGuard(
    schema.shape.api.parse({}),
    access,
    mesh,
    () => 0,
    new ClientAddressResolver([], () => {}),
    new AuditLog(mesh, () => 0),
  );
  const dispatcher = new Dispatcher(mesh, guard);
  // The methods of a connection respond with their examples, like the admin methods.
  const connectionHandlers = fakeAdmin(mesh.nodeId, mesh.version);

  /** `params` is an object or its JSON text. Resolves to the error, or to the result as JSON text and parsed. */
  function run(endpoint: Endpoint, params: object | string, name = '') {
    const text = typeof params === 'string' ? params : JSON.stringify(params);
    let caller: Principal = ANONYMOUS;
    guard.access.loginAs({ name, password: PASSWORD }, '127.0.0.1', (_, principal) => {
      caller = principal;
    });
    const call = {
      caller,
      address: '127.0.0.1',
      connectionHandlers,
      isCancelled: () => false,
      traceparent: () => undefined,
    };
    return new Promise((resolve) =>
      endpoint.run(dispatcher, { params: JSON.parse(text), source: () => text }, call, (error, json) =>
        resolve(error === null ? { json, result: JSON.parse(json) } : { error: describeError(error) }),
      ),
    );
  }

  return {
    mesh,
    run,
    call: (method: string, params: object | string, name?: string) => run(ENDPOINTS.get(method)!, params, name),
  };
}
