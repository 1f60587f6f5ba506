/** `lumesh revoke` and `lumesh revocations`. */
import type { RevocationPage } from '../../node/admin/reports.js';
import { CommandError, EXIT } from '../exit.js';
import type { ApiCommandOptions } from './api-commands.js';
import { type ListOptions, listOf, printPages } from './list-commands.js';
import { invoke } from './methods.js';

type Print = (text: string) => void;

export interface RevokeOptions extends ApiCommandOptions {
  readonly sid?: string;
  readonly jti?: string;
  readonly ttl?: number;
  readonly undo?: boolean;
}

/** Fails after it has printed the result if some nodes have not applied the change. */
export async function revoke(options: RevokeOptions, user: string | undefined, print: Print): Promise<void> {
  const target = { user, sid: options.sid, jti: options.jti };
  if (Object.values(target).every((value) => value === undefined))
    throw new CommandError(EXIT.usage, 'give a user ID, --sid or --jti');
  const result = options.undo
    ? await invoke(options, 'tokens.restore', target)
    : await invoke(options, 'tokens.revoke', { ...target, ttlSeconds: options.ttl });
  if (options.json) print(JSON.stringify(result));
  else if ('restored' in result)
    print(
      result.restored
        ? 'the revocation is undone'
        : `the ${options.sid ? 'session' : options.jti ? 'token' : 'user'} has no revocation`,
    );
  else {
    const warnings = result.warnings.map((text) => `\nwarning: ${text.replace('ttlSeconds', '--ttl')}`);
    print(`revoked until ${result.expiresAt}, closed ${result.closed}${warnings.join('')}`);
  }
  const { unconfirmed } = result;
  if (unconfirmed.length > 0) throw new CommandError(EXIT.refused, `not confirmed by ${unconfirmed.join(', ')}`);
}

export function revocations(options: ListOptions, user: string | undefined, print: Print): Promise<void> {
  return printPages<RevocationPage>(options, 'tokens.revocations', { user }, print, (page) =>
    listOf(
      'revocations',
      ['USER', 'REVOKED', 'EXPIRES', 'TOKENS'],
      page.revocations.map((one) => [
        one.user || '-',
        one.revokedAt,
        one.expiresAt,
        one.sid ? `sid ${one.sid}` : one.jti ? `jti ${one.jti}` : 'all',
      ]),
    ),
  );
}
