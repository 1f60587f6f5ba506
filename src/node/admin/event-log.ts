/**
 * What happened lately: lines of the log that carry an event (core/events.ts) are kept here besides, whatever the log's level, and
 * every node tells the others its own. What several saw, such as a member's death, is one event of the mesh.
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
/** One event as one node tells it; `at` in milliseconds since 1970. */
type Told = Omit<EventReport, 'nodes' | 'at'> & { readonly at: number };

/** What several nodes see of one member lies within so long of each other. */
const TOGETHER_MS = 15_000;
/** The same line again within so long is counted with the first. */
const AGAIN_MS = 1000;
/** What is told for as long as its cause is there: one event a minute, with the times, so that it does not push the others out. */
const GOES_ON: Readonly<Record<string, string>> = { script_failed: 'error', webhook_failed: 'url', stalled: 'why' };
const GOES_ON_MS = 60_000;
/** An event has the first line of a field's text, cut to this; the log has all of it. */
const FIELD_CHARACTERS = 300;

export class EventLog {
  private readonly kept: Told[] = [];
  private readonly drops = new DropLogLimiter();
  private ready = false;

  /** Keeps so many, the latest. */
  constructor(
    private readonly most: number,
    private readonly tell: (event: NodeEvent) => void = () => undefined,
  ) {}

  /** The same log, whose events are kept; of those that name whose something was that was given up, it writes a few. */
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
    // Who starts finds the others there: it is the one that joined, and they say so.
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

  /** Looks at the sums of what was given up, by reason. */
  lookAtDrops(sums: ReadonlyMap<string, number>, log: NodeLog): void {
    this.drops.lookAt(sums, log);
  }
}

/** Whom, or what, an event is about. */
const whose = ({ member, client, peer, address, transport, limit, why }: Readonly<Record<string, unknown>>): string =>
  [member, client || peer || address, transport, limit, why].join(' ');

const firstLine = (value: unknown): unknown =>
  typeof value === 'string' ? value.split('\n', 1)[0].slice(0, FIELD_CHARACTERS) : value;

/** Returns what asks all nodes for their latest; also makes this node answer. */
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

/** `all` in the order of time. A clock may be off by some seconds, so the first one to tell gives the time. */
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
