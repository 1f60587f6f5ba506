/**
 * Finds the secrets that the manual, the examples and the Compose files use. They are valid on a developer's machine, but
 * anyone can read them. test/config/published-secrets.test.ts keeps the list complete.
 */
import type { Config } from '../schema.js';
import { unquoted } from '../sources/quotes.js';
import { remedyFor, secretsOf } from './secrets.js';

const PUBLISHED: ReadonlySet<string> = new Set([
  'acme-password',
  'app-secret',
  'change-this-secret',
  'example-webhook-secret',
  'globex-password',
  'guide-password',
  'guide-password-never-use-in-production',
  'guide-secret-never-use-in-production',
  'guide-webhook-secret',
  'only for trying it out',
  'only-for-testing',
  'only-for-this-example',
  'only-for-this-example-0123456789abcdef',
  'ops-password',
]);

export interface PublishedSecret {
  readonly path: string;
  readonly remedy: string;
}

/** Returns the settings that hold a published secret. */
export const publishedSecrets = (config: Config): PublishedSecret[] =>
  secretsOf(config)
    .filter(({ value, isForeign }) => !isForeign && PUBLISHED.has(unquoted(String(value)).trim()))
    .map(({ path, name }) => ({ path, remedy: remedyFor(name) }));
