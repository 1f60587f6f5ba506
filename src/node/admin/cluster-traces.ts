/**
 * Runs a trace on all nodes. Each node buffers its own events and ends the trace on its own timer, so any node can serve
 * a read, and a trace ends even if its reader or the node that started it has disconnected.
 */
import { randomUUID } from 'node:crypto';
import type { Admin } from '../../api/admin/methods.js';
import type { TraceResult, TraceTarget } from '../../api/admin/traces.js';
import { CLIENT_ACTIVITY } from '../../core/features.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { MeshError } from '../../errors.js';
import { type LocalTraces, MAX_RUNNING_TRACES } from '../activity/local-traces.js';
import type { TracePage } from '../activity/trace.js';
import { featureRequest } from './feature-request.js';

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
export function traceMethods(mesh: Mesh, local: LocalTraces): Pick<Admin, 'trace.start' | 'trace.read' | 'trace.stop'> {
  const start = featureRequest(mesh, CLIENT_ACTIVITY, 'trace.start', ({ id, target, ms }: StartRequest) => ({
    started: local.start(id, target, ms),
  }));
  const stop = featureRequest(mesh, CLIENT_ACTIVITY, 'trace.stop', (id: string) => {
    local.stop(id);
    return {};
  });
  const read = featureRequest(mesh, CLIENT_ACTIVITY, 'trace.read', ([id, cursor]: readonly [string, Cursor]) => ({
    page: localPage(local, id, cursor),
  }));
  return {
    'trace.start'({ seconds, ...target }, done, fail) {
      const id = randomUUID();
      if (!local.start(id, target, seconds * 1000)) {
        const text = `${MAX_RUNNING_TRACES} traces are already running; stop one, or wait until one ends`;
        return fail(new MeshError('overloaded', text));
      }
      start({ id, target, ms: seconds * 1000 }, (responses, silent) => {
        const full = [...responses].filter(([, { started }]) => !started).map(([node]) => node);
        done({ id, seconds, unconfirmed: [...silent, ...full] });
      });
    },
    'trace.read'({ id, after }, done, fail) {
      const cursor = parseCursor(after);
      read([id, cursor], (responses, silent) => {
        const pages = new Map([...responses].flatMap(([node, { page }]) => (page ? [[node, page] as const] : [])));
        if (pages.size === 0) return fail(new MeshError('invalid_argument', 'no node has a trace with this id'));
        const absent = [...responses.keys()].filter((node) => !pages.has(node));
        const ms = Math.min(...[...pages.values()].map(({ remainingMs }) => remainingMs));
        // A node that has joined or restarted since the start runs the trace for the remaining time.
        if (absent.length > 0 && ms > 0) start({ id, target: [...pages.values()][0].target, ms }, () => {});
        done({ ...mergePages(pages, cursor), unconfirmed: [...silent, ...absent] });
      });
    },
    'trace.stop': ({ id }, done) => stop(id, (_, unconfirmed) => done({ unconfirmed })),
  };
}

function localPage(local: LocalTraces, id: string, cursor: Cursor): NodePage | null {
  const trace = local.find(id);
  if (trace === undefined) return null;
  const { bufferId, target } = trace;
  return { ...trace.read(cursor[bufferId] ?? 0), bufferId, target, remainingMs: local.remainingMs(trace) };
}

function mergePages(pages: ReadonlyMap<string, NodePage>, cursor: Cursor): Omit<TraceResult, 'unconfirmed'> {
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
    next: all.some(({ hasMore, remainingMs }) => hasMore || remainingMs > 0) ? formatCursor(next) : null,
    seconds: Math.ceil(Math.max(...all.map(({ remainingMs }) => remainingMs)) / 1000),
  };
}

const formatCursor = (cursor: Cursor): string =>
  Object.entries(cursor)
    .map(([bufferId, last]) => `${bufferId}:${last};`)
    .join('');

const parseCursor = (text: string): Cursor =>
  Object.fromEntries([...text.matchAll(/(\w+):(\d+);/g)].map(([, bufferId, last]) => [bufferId, Number(last)]));
