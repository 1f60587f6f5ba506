/**
 * Runs a real Prometheus against real nodes, and reports which of the bundled alerts fire. The rules wait for minutes, so
 * the test decides how long each scraped state lasts, and promtool evaluates the unchanged rules on that timeline. The
 * result therefore does not depend on the speed of the machine.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Test } from 'tap';
import { parse } from 'yaml';
import { temporaryDirectory } from '../support/directories.js';
import { missing } from '../support/missing.js';
import { claimPort } from '../support/ports.js';
import { until } from '../support/until.js';

export const RULES_FILE = fileURLToPath(new URL('../../deploy/prometheus/alerts.yml', import.meta.url));
export const RULES: { alert: string; expr: string; annotations: { summary: string } }[] = parse(
  readFileSync(RULES_FILE, 'utf8'),
).groups[0].rules;
const METRIC_NAMES = new Set(RULES.flatMap(({ expr }) => expr.match(/\b((lumesh|process|nodejs)_\w+|up)\b/g) ?? []));

/** The scrape interval of the timeline, as in deploy/prometheus/prometheus.yml and the chart. */
const STEP_SECONDS = 15;
/** A busy machine can cause these alerts at any time. */
export const SPEED_ALERTS = ['LumeshLoopBlocked', 'LumeshPublishSlow', 'LumeshHistoryPublishSlow', 'LumeshReplicaSlow'];
/** These metrics are Unix times, which must be moved to the timeline. */
const NODE_TIME = 'lumesh_time_seconds';
const START_TIME = 'process_start_time_seconds';
const BACKUP_TIME = 'lumesh_storage_last_backup_timestamp_seconds';

export type Labels = Record<string, string>;
type Point = [time: number, value: string];
/** The result of a range selector has `values` instead of `value`. */
type Sample = { metric: Labels; value: Point; values?: Point[] };
type Situation = Record<'down' | 'removed' | 'impaired', readonly string[]>;
type LabeledTarget = { address: string; labels: Labels };
/** The address of a node's API port, and the labels that service discovery adds to it. An address may be listed with several sets of labels. */
export type Target = string | LabeledTarget;

const showsImpairedPeer = ({ metric, value }: Sample): boolean =>
  metric.__name__ === 'lumesh_peers' && metric.state !== 'alive' && value[1] !== '0';

export const withoutPrometheus = missing('prometheus', '--version') || missing('promtool', '--version');

export class Prometheus {
  /** The value of each series at each step of the timeline. */
  private steps: Map<string, number>[] = [];
  /** The time on the timeline at which each process was first scraped. */
  private readonly startTimes = new Map<string, number>();

  private constructor(
    private readonly url: string,
    private readonly directory: string,
    readonly targets: readonly LabeledTarget[],
  ) {}

  /**
   * Starts Prometheus, which needs about five seconds until its first scrape. The nodes may start later. `scrapeSeconds`
   * is the interval and the timeout of the real scrapes.
   */
  static async start(t: Test, targets: readonly Target[], { scrapeSeconds = 1 } = {}): Promise<Prometheus> {
    const directory = temporaryDirectory(t);
    const address = `127.0.0.1:${await claimPort()}`;
    const labeled = targets.map((one) => (typeof one === 'string' ? { address: one, labels: {} } : one));
    const static_configs = [{ targets: [...new Set(labeled.map(({ address }) => address))] }];
    const config = {
      global: { scrape_interval: `${scrapeSeconds}s` },
      rule_files: [RULES_FILE],
      scrape_configs: [{ job_name: 'lumesh', static_configs }],
    };
    writeFileSync(join(directory, 'prometheus.yml'), JSON.stringify(config));
    const child = spawn(
      'prometheus',
      [
        '--config.file=prometheus.yml',
        '--storage.tsdb.path=data',
        `--web.listen-address=${address}`,
        '--log.level=error',
      ],
      {
        cwd: directory,
        stdio: ['ignore', 'ignore', 'inherit'],
      },
    );
    const closed = once(child, 'close');
    t.teardown(async () => {
      child.kill('SIGKILL');
      await closed;
    });
    await until(async () => {
      if (child.exitCode !== null) throw new Error(`Prometheus exited with code ${child.exitCode}`);
      return (await fetch(`http://${address}/-/ready`).catch(() => null))?.ok === true;
    }, 'Prometheus is ready');
    return new Prometheus(`http://${address}`, directory, labeled);
  }

  /**
   * Waits for a new scrape of every node, and adds `seconds` to the timeline. Gauges have their scraped value for that
   * whole period, and counters rise to it at a constant rate. The scrapes of the addresses in `down` must fail, and all
   * others must succeed. The addresses in `removed` are left out, as if service discovery no longer listed them.
   *
   * A node briefly suspects a peer, or reaches it through a relay, while links are restored. Such a scrape must not stand
   * for the whole period, so it is skipped unless the node's address is in `impaired`.
   */
  async record(seconds: number, { down = [], removed = [], impaired = [] }: Partial<Situation> = {}): Promise<void> {
    const scraped = await this.scrape({ down, removed, impaired });
    const previous = this.steps.at(-1);
    const first = this.steps.length;
    const count = Math.ceil(seconds / STEP_SECONDS);
    const steps = Array.from({ length: count }, () => new Map<string, number>());
    for (const { name, series, value } of scraped) {
      const before = previous?.get(series) ?? value;
      const isRising = /_(total|bucket)$/.test(name) && before < value;
      const process = `${series} ${value}`;
      if (name === START_TIME && !this.startTimes.has(process)) this.startTimes.set(process, first * STEP_SECONDS);
      for (const [i, step] of steps.entries()) {
        if (name === START_TIME) step.set(series, this.startTimes.get(process)!);
        else if (name === NODE_TIME) step.set(series, value + (first + i) * STEP_SECONDS);
        else if (name === BACKUP_TIME) step.set(series, value - Date.now() / 1000 + first * STEP_SECONDS);
        else step.set(series, isRising ? before + Math.floor(((value - before) * (i + 1)) / count) : value);
      }
    }
    this.steps.push(...steps);
  }

  /** Empties the timeline. Call `record` before the next fault, so that counters have a value to rise from. */
  reset(): void {
    this.steps = [];
    for (const process of this.startTimes.keys()) this.startTimes.set(process, -3600);
  }

  /** Returns the sorted names of the alerts that have fired, except those that a busy machine can cause. */
  async fired(): Promise<string[]> {
    const names = new Set((await this.alerts()).map(({ alertname }) => alertname));
    return [...names].filter((name) => !SPEED_ALERTS.includes(name)).sort();
  }

  /** Returns the labels, including `alertname`, of every alert that has fired at any time on the timeline. */
  async alerts(): Promise<Labels[]> {
    const { steps } = this;
    if (steps.length === 0) throw new Error('call record() before reading the alerts');
    // Most counters never leave 0. Without them, promtool is several times faster.
    const used = new Set<string>();
    for (const step of steps)
      for (const [series, value] of step) if (value !== 0 || !series.includes('_total{')) used.add(series);
    const input_series = [...used].map((series) => ({
      series,
      values: steps
        .map((step, i) => step.get(series)?.toFixed(4) ?? (steps[i - 1]?.has(series) ? 'stale' : '_'))
        .join(' '),
    }));
    const end = (steps.length - 1) * STEP_SECONDS;
    const expr = `max_over_time(ALERTS{alertstate="firing"}[${end + 1}s])`;
    const interval = `${STEP_SECONDS}s`;
    const tests = [{ interval, input_series, promql_expr_test: [{ expr, eval_time: `${end}s`, exp_samples: [] }] }];
    const path = join(this.directory, 'timeline.yml');
    writeFileSync(path, JSON.stringify({ rule_files: [RULES_FILE], evaluation_interval: interval, tests }));
    // promtool prints the result of a query only if it differs from the expected one, which is empty here.
    const failure = await new Promise<string | null>((resolve) =>
      execFile('promtool', ['test', 'rules', path], (error, stdout, stderr) => resolve(error && stdout + stderr)),
    );
    if (failure === null) return [];
    const result = /got: (.*)/.exec(failure);
    if (result === null) throw new Error(`promtool failed: ${failure}`);
    return [...result[1].matchAll(/\{(.*?)\} 1E\+00/g)].map(([, labels]) =>
      Object.fromEntries(
        [...labels.matchAll(/(\w+)=("(?:[^"\\]|\\.)*")/g)].map(([, key, text]) => [key, JSON.parse(text)]),
      ),
    );
  }

  /** Returns the series that the rules use, from scrapes that began after this call. */
  private async scrape({ down, removed, impaired }: Situation) {
    const since = Date.now() / 1000;
    const names = [...METRIC_NAMES].filter((name) => name !== NODE_TIME).join('|');
    const clockError = `label_replace(${NODE_TIME} - timestamp(${NODE_TIME}), "__name__", "${NODE_TIME}", "", "")`;
    const query = `({__name__=~"${names}"} or on (__name__) ${clockError}) and on (instance) timestamp(up) > ${since}`;
    const listed = this.targets.filter(({ address }) => !removed.includes(address));
    const addresses = new Set(this.targets.map(({ address }) => address));
    const scrapes = new Map<string, Sample[]>();
    await until(async () => {
      if ((await this.query(`timestamp(up) > ${since}`)).length < addresses.size) return false;
      const samples = await this.query(query);
      for (const address of addresses) {
        const own = samples.filter(({ metric }) => metric.instance === address);
        // On a busy machine, the scrape of a running node can time out.
        const up = own.find(({ metric }) => metric.__name__ === 'up')?.value[1];
        if (up !== (down.includes(address) ? '0' : '1')) continue;
        if (impaired.includes(address) || !own.some(showsImpairedPeer)) scrapes.set(address, own);
      }
      return listed.every(({ address }) => scrapes.has(address));
    }, `Prometheus scrapes all nodes, only [${down}] fail, and only [${impaired}] have impaired peers`);
    return listed.flatMap(({ address, labels }) =>
      scrapes.get(address)!.map(({ metric: { __name__: name, ...own }, value }) => {
        const pairs = Object.entries({ ...own, ...labels }).map(([key, text]) => `${key}=${JSON.stringify(text)}`);
        return { name, series: `${name}{${pairs}}`, value: Number(value[1]) };
      }),
    );
  }

  async query(query: string): Promise<Sample[]> {
    const response = await fetch(`${this.url}/api/v1/query`, { method: 'POST', body: new URLSearchParams({ query }) });
    const { data, error } = JSON.parse(await response.text());
    if (error !== undefined) throw new Error(`the query ${query} failed: ${error}`);
    return data.result;
  }
}
