/** The resources that a scenario of the backend clients can use. */
import type { IncomingHttpHeaders } from 'node:http';
import type { Test } from 'tap';
import type { DurableCluster } from '../processes/durable-cluster.js';
import type { Driver } from './driver.js';

export const LOGIN = { user: 'shop', password: 'pässword:with-a-colon' };
/** This user may use only the channels `campaign.*`. */
export const LIMITED_LOGIN = { user: 'marketing', password: 'only-for-this-test' };
export const TOKEN_SECRET = 'only-for-this-test-ö-0123456789abcdef';
export const WEBHOOK_SECRETS = ['a-raw-secret-0123456789abcdef', 'whsec_b25seS1mb3ItdGhpcy10ZXN0LTAxMjM0NTY3ODk='];

export interface Context {
  /** The client under test, connected to all nodes. */
  readonly client: Driver;
  readonly cluster: DurableCluster;
  readonly urls: readonly string[];
  /** Calls the third node without the client. */
  readonly api: (method: string, params: object) => ReturnType<Driver['run']>;
  /** A name that no other scenario uses. */
  readonly id: string;
  /** An empty durable channel. */
  readonly channel: string;
  /** The received webhook requests. The path is the index of the secret. */
  readonly webhooks: { path: string; headers: IncomingHttpHeaders; body: string }[];
}

export type Scenarios = Readonly<Record<string, (t: Test, context: Context) => Promise<void>>>;

/** Returns the payloads in a channel's history. */
export async function storedIn({ api }: Pick<Context, 'api'>, channel: string): Promise<string[]> {
  const { messages } = await api('history', { channel, limit: 10_000 });
  return messages.map(({ data }: { data: string }) => data);
}
