/**
 * Stores recent events for the admin API. Log lines with an `event` field (core/events.ts) are recorded regardless of
 * the log level. An event that several nodes observe, such as a member's failure, is merged into one.
 */
import type { EventReport } from '../../api/backplane.js';
import type { EventName } from '../../core/events.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { ScatterGather } from '../../core/mesh/scatter-gather.js';
import type { LogFields } from '../../core/ports.js';
import type { NodeLog } from '../../observability/log.js';
import type { NodeEvent } from '../running-node.js';
import { DropLogLimiter } from './drop-log-limiter.js';

type Level = EventReport['level'];
/** An event as recorded by one node. `at` is Unix time in milliseconds. */
type Told = Omit<EventReport, 'nodes' | 'at'> & { readonly at: number };

/** Events about the same member from different nodes are merged within this window. */
const TOGETHER_MS = 15_000;
/** Repeats of an event within this window increment the first event's count. */
const AGAIN_MS = 1000;
/**
 * Events that recur while their cause persists, mapped to the field that identifies the cause. They are recorded once a
 * minute with a count, so that they do not evict other events.
 */
const GOES_ON: Readonly<Record<string, string>> = { script_failed: 'error', webhook_failed: 'url', stalled: 'why' };
const GOES_ON_MS = 60_000;
/** Maximum length of a string field in an event. Only its first line is stored; the log has the full text. */
const FIELD_CHARACTERS = 300;

export class EventLog {
  private readonly kept: Told[] = [];
  private readonly drops = new DropLogLimiter();
  private ready = false;

  /** Creates a log that retains a limited number of recent events. */
  constructor(
    private readonly most: number,
    private readonly tell: (event: NodeEvent) => void = () => undefined,
  ) {}

  /** Wraps a logger so that its events are recorded and its lines about individual drops are rate-limited. */
  keepOf(log: NodeLog): NodeLog {
    const keep = (level: Level) => (message: string, fields?: LogFields) => {
      const names = fields?.event === 'limit' && fields.count === undefined;
      if (names && !this.drops.mayName(String(fields.reason), whose(fields))) return;
      if (fields?.event !== undefined) this.add(level, message, fields);
      log[level](message, fields);
    };
    return {
      debug: (message, fields) => log.debug(message, fields),
      info: keep('info'),
      warn: keep('warn'),
      error: keep('error'),
      change: (logging) => log.change(logging),
    };
  }

  private add(level: Level, text: string, { event, ...all }: LogFields): void {
    this.tell({ event: event as EventName, level, text, fields: all });
    // A starting node discovers the existing members. They did not just join, so these events are not recorded.
    if (event === 'joined' && !this.ready) return;
    this.ready ||= event === 'ready';
    const fields = Object.fromEntries(Object.entries(all).map(([name, value]) => [name, firstLine(value)]));
    const at = Date.now();
    const cause = GOES_ON[event as string];
    const i =
      cause === undefined
        ? this.kept.length - 1
        : this.kept.findLastIndex((one) => one.event === event && one.fields[cause] === fields[cause]);
    const last = this.kept[i];
    const isSameCause = cause !== undefined || (last !== undefined && whose(last.fields) === whose(fields));
    const same = last?.event === event && last?.text === text && isSameCause;
    if (same && Math.abs(at - last.at) < (cause === undefined ? AGAIN_MS : GOES_ON_MS)) {
      this.kept[i] = { ...last, times: last.times + 1, fields };
      return;
    }
    this.kept.push({ at, event: event as string, level, text, times: 1, fields });
    if (this.kept.length > this.most) this.kept.shift();
  }

  newest(limit: number): readonly Told[] {
    return this.kept.slice(-limit);
  }

  /** Logs summaries of unreported drops, given the totals by reason. */
  lookAtDrops(sums: ReadonlyMap<string, number>, log: NodeLog): void {
    this.drops.lookAt(sums, log);
  }
}

/** Returns a key that identifies the subject of an event. */
const whose = ({ member, client, peer, address, transport, limit, why }: Readonly<Record<string, unknown>>): string =>
  [member, client || peer || address, transport, limit, why].join(' ');

const firstLine = (value: unknown): unknown =>
  typeof value === 'string' ? value.split('\n', 1)[0].slice(0, FIELD_CHARACTERS) : value;

/** Registers this node's request handler and returns a function that collects recent events from all nodes. */
export function listEvents(
  mesh: Mesh,
  events: EventLog,
): (limit: number, done: (events: readonly EventReport[]) => void) => void {
  const survey = new ScatterGather<number, readonly Told[]>(mesh, 'events', (limit, told) =>
    told(events.newest(limit)),
  );
  return (limit, done) =>
    survey.ask(limit, (answers) => {
      const all = [...answers].flatMap(([node, told]) => (told ?? []).map((one) => ({ node, one })));
      done(
        mergeEvents(all.sort((a, b) => a.one.at - b.one.at))
          .slice(-limit)
          .reverse(),
      );
    });
}

/**
 * Merges events that several nodes reported about the same member. The input must be sorted by time. Clocks may differ
 * by a few seconds, so the earliest report provides the timestamp.
 */
export function mergeEvents(all: readonly { readonly node: string; readonly one: Told }[]): EventReport[] {
  const found: (Omit<EventReport, 'at'> & { at: number; readonly nodes: string[] })[] = [];
  const open = new Map<string, (typeof found)[number]>();
  for (const { node, one } of all) {
    const { member } = one.fields;
    const key = `${one.event} ${member}`;
    const same = member === undefined ? undefined : open.get(key);
    if (same !== undefined && one.at - same.at < TOGETHER_MS && !same.nodes.includes(node)) {
      same.nodes.push(node);
      continue;
    }
    const event = { ...one, nodes: [node] };
    found.push(event);
    open.set(key, event);
  }
  return found.map((event) => ({ ...event, at: new Date(event.at).toISOString() }));
}
