/** Builds the audit line of a call from the declaration of its method. */
import { createHash } from 'node:crypto';
import type { AuditedCall, AuditLog, AuditOutcome } from '../core/monitoring/audit-log.js';
import { MeshError, notExecuted } from '../errors.js';
import type { Audit, Fields } from './methods/declaration.js';

/** The caller of a method, and the interface that it used. */
export interface Origin {
  readonly caller: { readonly name: string };
  readonly address: string;
  readonly via: string;
  readonly entry?: string;
}

export interface AuditedMethod {
  readonly name: string;
  readonly audit: Audit | false;
}

/** These identify a session, token, trace or snapshot. Knowing one can give access, so only its digest is logged. */
const SECRET_FIELDS: readonly string[] = ['sid', 'jti', 'id'];
const DIGEST_LENGTH = 16;

/** Logs a call that has ended with an error or a result, if its method is audited. `params` may be unvalidated. */
export function auditCall(log: AuditLog, method: AuditedMethod, params: Fields, origin: Origin, ending: unknown): void {
  const { name, audit } = method;
  if (audit === false) return;
  const { caller, address, via, entry } = origin;
  const target = pick(params, audit.target);
  const call: AuditedCall = {
    caller: caller.name,
    address,
    via,
    entry,
    method: name,
    target,
    readsPart: audit.readsPart,
  };
  log.record(call, outcomeOf(ending, audit));
}

/** Logs a call that was refused before its handler ran, if its method is audited. */
export function auditRefusal(
  log: AuditLog,
  method: AuditedMethod,
  params: Fields,
  origin: Origin,
  { kind, message }: MeshError,
): void {
  if (method.audit !== false) auditCall(log, method, params, origin, notExecuted(new MeshError(kind, message)));
}

function outcomeOf(ending: unknown, { result = [] }: Audit): AuditOutcome {
  if (!(ending instanceof MeshError)) return { outcome: 'ok', result: pick((ending ?? {}) as Fields, result) };
  return { outcome: ending.executed === false ? 'refused' : 'failed', error: ending.kind };
}

function pick(fields: Fields, names: readonly string[]): Fields {
  return Object.fromEntries(
    names.map((name) => [name, SECRET_FIELDS.includes(name) ? digestOf(fields[name]) : fields[name]]),
  );
}

function digestOf(value: unknown): string | undefined {
  if (typeof value !== 'string' || value === '') return undefined;
  return `sha256:${createHash('sha256').update(value).digest('hex').slice(0, DIGEST_LENGTH)}`;
}
