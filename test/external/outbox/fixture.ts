/** Creates outbox tables, and runs relays for them in this process or as the command. */
import { spawn } from 'node:child_process';
import pg from 'pg';
import type { Test } from 'tap';
import { checkDatabaseUrl } from '../../../src/outbox/database.js';
import { LUMESH_FORMAT } from '../../../src/outbox/formats/lumesh.js';
import { LayoutError } from '../../../src/outbox/layout.js';
import { Relay } from '../../../src/outbox/relay.js';
import { Reporter } from '../../../src/outbox/reporter.js';
import { Running } from '../../cli/running.js';
import { quietLog } from '../../node/cluster.js';
import { MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';

let tables = 0;

export async function connect(t: Test, url: string): Promise<pg.Client> {
  const client = new pg.Client(url).on('error', () => undefined);
  await client.connect();
  t.teardown(() => client.end());
  return client;
}

export async function createOutbox(t: Test, url: string, format = LUMESH_FORMAT, name = `outbox_${++tables}`) {
  const client = await connect(t, url);
  /** Runs a statement in which `$table` is the outbox. */
  const sql = async (text: string, values?: unknown[]) =>
    (await client.query(text.replaceAll('$table', name), values)).rows;
  await sql(format.createTable(name));
  const ids = async (where = 'true') =>
    (await sql(`SELECT id FROM $table WHERE ${where} ORDER BY id`)).map(({ id }) => +id);
  return {
    name,
    sql,
    ids,
    insert: (payload: object | string, method = 'publish') =>
      sql('INSERT INTO $table (method, payload) VALUES ($1, $2)', [method, payload]),
    /** Inserts publishes with the data 1 to `count`. `channel` is an SQL expression of that number, `n`. */
    fill: (count: number, channel: string) =>
      sql(`INSERT INTO $table (method, payload)
        SELECT 'publish', jsonb_build_object('channel', ${channel}, 'data', n) FROM generate_series(1, ${count}) n`),
    drained: (where?: string) => until(async () => (await ids(where)).length === 0, `the rows of ${name}`),
    relay(origins: string[], { database = url, user = '' } = {}) {
      const lines = [];
      const reporter = new Reporter(quietLog(lines));
      const headers = user === '' ? {} : { authorization: `Basic ${btoa(user)}` };
      const nodes = { origins, headers, tls: {}, timeoutMs: 120_000 };
      const relay = new Relay({
        database: checkDatabaseUrl(database, {}),
        table: name,
        format,
        pollMs: 10,
        nodes,
        reporter,
      });
      const running = relay.run();
      const stop = () => {
        relay.stop();
        return running;
      };
      t.teardown(() => stop().catch((error) => (error instanceof LayoutError ? undefined : Promise.reject(error))));
      const log = () => lines.map((line) => JSON.stringify(line)).join('\n');
      const logs = (pattern: RegExp) => until(() => pattern.test(log()), String(pattern));
      return { running, stop, log, logs, attempts: reporter.attempts };
    },
  };
}

export function runCommand(t: Test, args: string[], env = {}): Running {
  const child = spawn(NODE, [MAIN, 'outbox', ...args], { env, stdio: ['ignore', 'ignore', 'pipe'] });
  t.teardown(() => void child.kill('SIGKILL'));
  return new Running(child, false);
}

export async function post(url: string, body: object, user = '') {
  const headers = { 'content-type': 'application/json', ...(user && { authorization: `Basic ${btoa(user)}` }) };
  return (await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })).json();
}

export async function historyOf(api: string, channel: string, user = ''): Promise<string[]> {
  const { messages, error } = await post(`${api}/v2/history`, { channel, since: '0', limit: 1000 }, user);
  if (error) throw new Error(error.message);
  return messages.map(({ data, base64 }) => data ?? base64);
}

/** Returns the data that `fill` gives to one of `step` channels. */
export const numbers = (count: number, first = 1, step = 1): string[] =>
  Array.from({ length: count }, (_, i) => String(first + i * step));
