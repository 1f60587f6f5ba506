/** Runs examples/payments with PostgreSQL behind PgBouncer, three nodes, two backends, a relay and Chromium. */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import pg from 'pg';
import type { Page } from 'playwright-core';
import type { Test } from 'tap';
import { parse } from 'yaml';
import { packagePath } from '../../../src/runtime/package-path.js';
import { Running } from '../../cli/running.js';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { claimPorts } from '../../support/ports.js';
import { MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';
import { startBrowser } from '../console/browser.js';
import { startPgBouncer, startPostgres } from './postgres.js';

/** The tests write to this team, while the backends' simulated customers write to the other one. */
export const TEAM = 'globex';
const read = (name: string): string => readFileSync(packagePath(`examples/payments/${name}`), 'utf8');

/** Starts a program that the test can kill and restart. Any other exit fails the test. */
async function startProgram(t: Test, args: string[], env: Record<string, string>, readyText = '') {
  let running: Running;
  const restart = async () => {
    running = new Running(spawn(NODE, args, { env }), false);
    running.ended.then((how) => how === 'SIGKILL' || t.fail(`${args.join(' ')} ended:\n${running.output}`));
    await until(() => running.output.includes(readyText), `${args[0]} is ready`);
  };
  const kill = async () => {
    running.child.kill('SIGKILL');
    await running.ended;
  };
  t.teardown(kill);
  await restart();
  return { kill, restart };
}

async function startDatabase(t: Test) {
  const postgres = await startPostgres();
  t.teardown(postgres.stop);
  const bouncer = await startPgBouncer(postgres);
  t.teardown(bouncer.stop);
  // The pool reports each idle connection that a killed server leaves behind.
  const pool = new pg.Pool({ connectionString: postgres.url }).on('error', () => {});
  t.teardown(() => pool.end());
  await pool.query(read('schema.sql'));
  return { postgres, bouncer, pool };
}

/** Each node keeps its ports through a restart. */
async function startCluster(t: Test): Promise<DurableCluster> {
  const { servers, clients, history } = parse(read('lumesh.yaml'));
  const cluster = new DurableCluster(t, [
    `clients=${JSON.stringify(clients)}`,
    `history=${JSON.stringify([{ ...history[0], size: 10_000 }])}`,
  ]);
  for (const node of await cluster.add(3)) {
    const [api, port] = await claimPorts(2);
    const server = { ...servers[0], bind: '127.0.0.1', port };
    node.flags = [...node.flags, `api.port=${api}`, `servers=${JSON.stringify([server])}`];
  }
  await cluster.start();
  await cluster.settled();
  return cluster;
}

async function startBackend(t: Test, DATABASE_URL: string, CLIENT_ADDRESS: string) {
  const [port] = await claimPorts(1);
  const env = { PORT: String(port), DATABASE_URL, CLIENT_ADDRESS };
  const program = await startProgram(t, [packagePath('examples/payments/backend.mjs')], env, 'listening');
  const urlOf = (path: string, user: string) => `http://127.0.0.1:${port}${path}?team=${TEAM}&user=${user}`;
  /** Resolves with the response's body, or with an `error` if the backend is down. */
  const post = (path: string, body: object, user = 'dan') =>
    fetch(urlOf(path, user), { method: 'POST', body: JSON.stringify(body) })
      .then((response) => response.json())
      .catch((error) => ({ error }));
  return { ...program, urlOf, post };
}

export async function startPayments(t: Test) {
  const browser = await startBrowser();
  t.teardown(() => browser.close());
  const database = await startDatabase(t);
  const cluster = await startCluster(t);
  const { url } = database.bouncer;
  const apis = cluster.nodes.map(({ addresses }) => `http://${addresses.api}`);
  const relay = await startProgram(t, [MAIN, 'outbox', '--api', apis.join()], { LUMESH_OUTBOX_DATABASE: url });
  // The pages of the first backend use the first node, and those of the second backend use the second node.
  const backends = await Promise.all([0, 1].map((i) => startBackend(t, url, cluster.nodes[i].addresses.clients[0])));

  /** Opens a user's dashboard, and records its loads and the versions that its WebSockets receive. */
  async function openTab(user: string, backend = backends[0]) {
    const page = await browser.newPage({ viewport: { width: 360, height: 640 } });
    const tab = { page, loads: 0, versions: [] as number[] };
    page.setDefaultTimeout(120_000);
    page.on('pageerror', (error) => t.fail(`the page threw ${error.message}`));
    page.on('response', (response) => response.url().includes('/state') && tab.loads++);
    page.on('websocket', (socket) =>
      socket.on('framereceived', ({ payload }) => {
        for (const [, version] of String(payload).matchAll(/"version": ?(\d+)/g)) tab.versions.push(Number(version));
      }),
    );
    await page.goto(backend.urlOf('/', user));
    return tab;
  }

  async function api(method: string, params: object) {
    const headers = { 'content-type': 'application/json' };
    return (await fetch(`${apis[2]}/v2/${method}`, { method: 'POST', headers, body: JSON.stringify(params) })).json();
  }
  return { ...database, cluster, relay, backends, openTab, api };
}

export async function versionIn(pool: pg.Pool): Promise<number> {
  return Number((await pool.query('SELECT version FROM teams WHERE id = $1', [TEAM])).rows[0].version);
}

/** Waits until the page shows the database's version, and compares its text with the tables. */
export async function checkPage(t: Test, page: Page, pool: pg.Pool, message: string): Promise<void> {
  const version = page.locator('#version');
  await until(async () => (await version.textContent()) === String(await versionIn(pool)), message);
  const payments = (await pool.query('SELECT * FROM payments WHERE team = $1 ORDER BY id DESC', [TEAM])).rows;
  const members = (await pool.query('SELECT * FROM members WHERE team = $1 ORDER BY name', [TEAM])).rows;
  const dollars = (cents: number) => (cents / 100).toLocaleString('en-US', { style: 'currency', currency: 'USD' });
  const totalOf = (status: string) => {
    const amounts = payments.filter((payment) => payment.status === status).map(({ cents }) => cents);
    const sum = amounts.reduce((a, b) => a + b, 0);
    return `${status}${dollars(sum)}${amounts.length} payment${amounts.length === 1 ? '' : 's'}`;
  };
  const texts = (selector: string) => page.locator(selector).allTextContents();
  t.strictSame(
    {
      totals: await texts('#totals > div'),
      payments: await texts('#payments td:not(:last-child)'),
      removed: await texts('#members tr:has-text("(removed)") a'),
    },
    {
      totals: ['paid', 'pending', 'refunded', 'failed'].map(totalOf),
      payments: payments.slice(0, 10).flatMap((one) => [`#${one.id}`, one.customer, dollars(one.cents), one.status]),
      removed: members.filter(({ active }) => !active).map(({ name }) => name),
    },
    message,
  );
}
