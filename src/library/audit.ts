/** Logs the administrative calls of the library, which run the API's handlers without its dispatcher. */
import { auditCall, type Origin } from '../api/audit.js';
import type { Fields } from '../api/methods/declaration.js';
import { METHODS, type MethodName } from '../api/methods/table.js';
import type { AuditLog } from '../core/monitoring/audit-log.js';
import { MeshError } from '../errors.js';

const LIBRARY: Origin = { caller: { name: '' }, address: '', via: 'library' };

/** Returns the outcome of `call`, and first logs it if the method is audited. */
export type Audited = <Result>(name: MethodName, params: object, call: Promise<Result>) => Promise<Result>;

export function createAudited(log: AuditLog): Audited {
  return (name, params, call) => {
    const method = METHODS[name];
    if (method.audit === false) return call;
    const record = (ending: unknown): void => auditCall(log, method, params as Fields, LIBRARY, ending);
    return call.then(
      (result) => {
        record(result);
        return result;
      },
      (error: unknown) => {
        record(error instanceof MeshError ? error : new MeshError('internal', String(error)));
        throw error;
      },
    );
  };
}
