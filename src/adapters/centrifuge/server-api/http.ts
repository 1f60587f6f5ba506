/**
 * Centrifugo's server API over HTTP, on the API port. A request is a single method (`/api/publish`), a batch, or legacy
 * lines of `{"method":…,"params":…}`. Responses have status 200 and either `result` or `error`. A body that is empty or
 * cannot be decoded gets status 400, and none of its commands run.
 */

import type { Authorize } from '../../../api/auth/authenticator.js';
import { itemTexts, memberText } from '../../../core/util/raw-json.js';
import { findJsonSyntaxError } from '../../../runtime/json-syntax.js';
import { InvalidJson, parseJsonInput } from '../../../wire/json-input.js';
import { badRequest, type ErrorCode } from '../codes.js';
import { type Fields, Malformed } from '../wire/frames.js';
import { readFields, writeJson } from '../wire/json.js';
import { type Call, MAX_BATCH, type MethodDispatcher } from './dispatcher.js';
import type { ServerGrpc } from './grpc.js';
import { errorFields, SERVER_METHODS } from './methods.js';

/** Centrifugo methods that are not implemented. They get error 104 instead of HTTP status 404. */
const UNSUPPORTED_METHODS = ['rpc'];
const METHOD_NAMES = Object.keys(SERVER_METHODS);
/** Limits an ordered batch, because the node starts all its commands in one iteration of the event loop. */
const MAX_ORDERED_BATCH = 1000;

export class ServerApi {
  readonly paths: readonly string[] = ['/api', '/api/batch', ...[...METHOD_NAMES, ...UNSUPPORTED_METHODS].map(pathOf)];

  constructor(
    private readonly calls: MethodDispatcher,
    readonly grpc: ServerGrpc,
  ) {}

  /** Returns the API key, which callers send instead of a username and password. */
  keyOf(header: (name: string) => string): string {
    return header('x-api-key');
  }

  serve(path: string, body: string, authorize: Authorize, respond: (json: string, status?: number) => void): void {
    try {
      if (path === '/api') return this.lines(body, authorize, respond);
      if (path === '/api/batch') return this.batch(body, authorize, respond);
      const method = path.slice(pathOf('').length);
      this.calls.run(callOf(method, body), authorize, (error, result) => respond(envelope(error, result)));
    } catch (error) {
      if (!(error instanceof Malformed)) throw error;
      // A malformed request counts against the rate limit like any other.
      authorize('read', []);
      respond(envelope(badRequest(error.text), {}), 400);
    }
  }

  private lines(body: string, authorize: Authorize, respond: (json: string) => void): void {
    const calls = body.split('\n').flatMap((line): Call[] => {
      if (line.trim() === '') return [];
      const { method, params } = parseObject(line);
      if (typeof method !== 'string') throw new Malformed('method must be a string');
      return [callOf(method, params === undefined ? '{}' : memberText(line, ['params']))];
    });
    if (calls.length === 0) throw new Malformed('no command');
    this.calls.runAll(calls, 'sequential', authorize, (outcomes) =>
      respond(outcomes.map(([error, result]) => envelope(error, result)).join('\n')),
    );
  }

  private batch(body: string, authorize: Authorize, respond: (json: string) => void): void {
    const { commands = null, parallel = null, ordered = null } = parseObject(body);
    if (ordered !== null && typeof ordered !== 'boolean') throw new Malformed('ordered must be true or false');
    if (parallel !== null && typeof parallel !== 'boolean') throw new Malformed('parallel must be true or false');
    if (commands === null) return respond('{}');
    if (!Array.isArray(commands) || commands.length > MAX_BATCH)
      throw new Malformed(`commands must be a list of at most ${MAX_BATCH} items`);
    const calls = itemTexts(memberText(body, ['commands'])).map((text, i): Call => {
      const command = asObject(commands[i]);
      // Other fields are skipped, as in Centrifugo. A command without a known method gets error 104.
      const method = METHOD_NAMES.find((name) => (command[name] ?? null) !== null);
      return method === undefined
        ? callOf('', '{}')
        : callOf(method, memberText(text, [method]), asObject(command[method]));
    });
    if (ordered && (calls.length > MAX_ORDERED_BATCH || calls.some(({ method }) => method !== 'publish')))
      throw new Malformed(
        `an ordered batch must have at most ${MAX_ORDERED_BATCH} commands, and only publish commands`,
      );
    this.calls.runAll(calls, ordered ? 'ordered' : parallel ? 'parallel' : 'sequential', authorize, (outcomes) => {
      const replies = outcomes.map(
        ([error, result], i): Fields =>
          error === null ? { [calls[i].method]: result } : { error: errorFields(error) },
      );
      respond(writeJson({ replies }));
    });
  }
}

const pathOf = (method: string): string => `/api/${method}`;

/** Decodes the request immediately, so that a malformed command fails its whole batch before any command runs. */
function callOf(method: string, json: string, fields = parseObject(json)): Call {
  const shape = Object.hasOwn(SERVER_METHODS, method) ? SERVER_METHODS[method].shape : {};
  const request = readFields(shape, fields, json, []);
  return { method, read: () => request };
}

function parseObject(json: string): Readonly<Record<string, unknown>> {
  if (json.trim() === '') throw new Malformed('the body is empty; send {} for a request without fields');
  const value = parseJsonInput(json);
  if (value instanceof InvalidJson)
    throw new Malformed(value.isTooDeep ? value.problem : `not JSON ${findJsonSyntaxError(json)?.message}`);
  return asObject(value);
}

function asObject(value: unknown): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw new Malformed('not a JSON object');
  return value as Readonly<Record<string, unknown>>;
}

const envelope = (error: ErrorCode | null, result: Fields): string =>
  writeJson(error === null ? { result } : { error: errorFields(error) });
