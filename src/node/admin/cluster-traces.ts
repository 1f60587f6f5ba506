/**
 * Runs a trace on all nodes. Each node buffers its own events and ends the trace on its own timer, so any node can serve
 * a read, and a trace ends even if its reader or the node that started it has disconnected.
 */
import { randomUUID } from 'node:crypto';
import type { Admin, ResultOf } from '../../api/methods/table.js';
import type { TraceTarget } from '../../api/methods/traces.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { silentNodes } from '../../core/peers/request.js';
import { MeshError } from '../../errors.js';
import { type LocalTraces, MAX_RUNNING_TRACES } from '../activity/local-traces.js';
import type { TracePage } from '../activity/trace.js';
import { searchTimeline } from './cluster-timeline.js';

/** The number of the last event that has been read, by buffer ID. */
type Cursor = Readonly<Record<string, number>>;

interface StartRequest {
  readonly id: string;
  readonly target: TraceTarget;
  readonly ms: number;
}

interface NodePage extends TracePage {
  readonly bufferId: string;
  readonly target: TraceTarget;
  readonly remainingMs: number;
}

/** Registers this node's request handlers and returns the cluster-wide methods. */
export function traceMethods(
  mesh: Mesh,
  local: LocalTraces,
): Pick<Admin, 'traces.start' | 'traces.read' | 'traces.stop'> {
  const start = mesh.cluster.defineRequest<StartRequest, { readonly started: boolean }>(
    { op: 'trace.start' },
    ({ id, target, ms }, respond) => respond({ started: local.start(id, target, ms) }),
  );
  const stop = mesh.cluster.defineRequest<string, object>({ op: 'trace.stop' }, (id, respond) => {
    local.stop(id);
    respond({});
  });
  const read = mesh.cluster.defineRequest<readonly [string, Cursor], { readonly page: NodePage | null }>(
    { op: 'trace.read' },
    ([id, cursor], respond) => respond({ page: localPage(local, id, cursor) }),
  );
  const search = searchTimeline(mesh, local);
  return {
    'traces.start'({ durationSeconds: seconds, sinceSeconds, ...target }, done, fail) {
      const id = randomUUID();
      if (!local.start(id, target, seconds * 1000)) {
        const text = `${MAX_RUNNING_TRACES} traces are already running; stop one, or wait until one ends`;
        return fail(new MeshError('overloaded', text));
      }
      start.sendToAll({ id, target, ms: seconds * 1000 }, (responses) => {
        const full = [...responses].filter(([, response]) => response?.started === false).map(([node]) => node);
        const started = { id, remainingSeconds: seconds, unconfirmed: [...silentNodes(responses), ...full] };
        if (sinceSeconds === undefined) done(started);
        else search({ id, target, periodMs: sinceSeconds * 1000 }, responses, (past) => done({ ...started, past }));
      });
    },
    'traces.read'({ id, cursor: text }, done, fail) {
      const cursor = parseCursor(text);
      read.sendToAll([id, cursor], (responses) => {
        const pages = new Map(
          [...responses].flatMap(([node, response]) => (response?.page ? [[node, response.page] as const] : [])),
        );
        if (pages.size === 0)
          return fail(
            new MeshError(
              'invalid_argument',
              'no node has a trace with this id; it may have been replaced by newer traces, so start a new one',
            ),
          );
        const absent = [...responses].flatMap(([node, response]) => (response?.page === null ? node : []));
        const ms = Math.min(...[...pages.values()].map(({ remainingMs }) => remainingMs));
        // A node that has joined or restarted since the start runs the trace for the remaining time.
        if (absent.length > 0 && ms > 0) start.sendToAll({ id, target: [...pages.values()][0].target, ms }, () => {});
        done({ ...mergePages(pages, cursor), unconfirmed: [...silentNodes(responses), ...absent] });
      });
    },
    'traces.stop': ({ id }, done) => stop.sendToAll(id, (responses) => done({ unconfirmed: silentNodes(responses) })),
  };
}

function localPage(local: LocalTraces, id: string, cursor: Cursor): NodePage | null {
  const trace = local.find(id);
  if (trace === undefined) return null;
  const { bufferId, target } = trace;
  return { ...trace.read(cursor[bufferId] ?? 0), bufferId, target, remainingMs: local.remainingMs(trace) };
}

function mergePages(
  pages: ReadonlyMap<string, NodePage>,
  cursor: Cursor,
): Omit<ResultOf<'traces.read'>, 'unconfirmed'> {
  const all = [...pages.values()];
  const events = [...pages]
    .flatMap(([node, page]) => page.events.map((event) => ({ ...event, node })))
    .sort((a, b) => a.at - b.at)
    .map((event) => ({ ...event, at: new Date(event.at).toISOString() }));
  // The cursor keeps its entries for nodes that did not respond.
  const next = { ...cursor, ...Object.fromEntries(all.map(({ bufferId, last }) => [bufferId, last])) };
  return {
    events,
    omitted: all.reduce((sum, { omitted }) => sum + omitted, 0),
    omittedGuesses: all.reduce((sum, { omittedGuesses = 0 }) => sum + omittedGuesses, 0),
    nextCursor: all.some(({ hasMore, remainingMs }) => hasMore || remainingMs > 0) ? formatCursor(next) : null,
    remainingSeconds: Math.ceil(Math.max(...all.map(({ remainingMs }) => remainingMs)) / 1000),
  };
}

const formatCursor = (cursor: Cursor): string =>
  Object.entries(cursor)
    .map(([bufferId, last]) => `${bufferId}:${last};`)
    .join('');

const parseCursor = (text: string): Cursor =>
  Object.fromEntries([...text.matchAll(/(\w+):(\d+);/g)].map(([, bufferId, last]) => [bufferId, Number(last)]));
