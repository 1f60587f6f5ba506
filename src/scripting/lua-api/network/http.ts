/** `mix.http.request`: converts the script's options and the response. http-client.ts makes the requests. */
import type { HttpClientConfig } from '../../../config/schema.js';
import type { HttpFake } from '../../../net/http-connections.js';
import { findHeader, headerName } from '../../callbacks/handshake.js';
import { ScriptError, type Stack } from '../../vm/stack.js';
import { percentEncode } from '../data/text.js';
import type { ModuleFactory } from '../module.js';
import { LuaApiError } from '../module.js';
import { Options, pushTable } from '../tables.js';
import { durationMs, HttpClient, type HttpRequest, type HttpResponse } from './http-client.js';
import { httpMetrics } from './http-metrics.js';

export function http(config: HttpClientConfig, fake?: HttpFake): ModuleFactory {
  return ({ stack, wait, meter, log, where }) => {
    const client = new HttpClient(config, { log, meter }, fake);
    const countRequest = httpMetrics(meter);
    const warned = new Set<string>();
    /**
     * CONNMIX ignores unknown options and its scripts must run unchanged, so each unknown option only logs one warning.
     */
    const warn = (L: number): void => {
      const options = optionsOf(stack, L);
      const problem = options.unknown(OPTIONS) ?? options.unknownIn('auth', AUTH_OPTIONS);
      if (problem === null || warned.has(problem) || warned.size >= MAX_WARNINGS) return;
      warned.add(problem);
      log.warn(problem, { script: where(L) });
    };
    return {
      lua: 'http',
      internal: {
        header: findHeader(stack),
        request(L) {
          const httpRequest = readRequest(stack, L);
          warn(L);
          return wait(L, (resume) => {
            const startedAt = performance.now();
            client.request(httpRequest).then((response) => {
              countRequest(response, performance.now() - startedAt);
              resume((L) => {
                if (response instanceof LuaApiError) return stack.pushFailure(L, response.error);
                pushTable(stack, L, responseTable(response));
                return 1;
              });
            });
          });
        },
      },
      close: () => client.close(),
    };
  };
}

const OPTIONS = ['query', 'cookies', 'headers', 'body', 'timeout', 'auth'];
const AUTH_OPTIONS = ['username', 'password', 'user', 'pass'];
/** Maximum number of distinct unknown-option warnings. */
const MAX_WARNINGS = 100;

const optionsOf = (stack: Stack, L: number) => new Options(stack, L, 3, 'mix.http.request');

function readRequest(stack: Stack, L: number): HttpRequest {
  const method = stack.checkText(L, 1).toUpperCase();
  const url = stack.checkText(L, 2);
  const options = optionsOf(stack, L);
  const [query, cookies, headers] = [readQuery(options), options.map('cookies'), options.map('headers')];
  const [body, timeoutMs, auth] = [options.text('body'), readTimeout(options), readAuth(options)];
  return {
    method,
    url,
    ...(query !== undefined ? { query } : {}),
    ...(cookies !== undefined ? { cookies } : {}),
    ...(headers !== undefined ? { headers } : {}),
    ...(body !== undefined ? { body: Buffer.from(body, 'latin1') } : {}),
    ...(timeoutMs !== undefined ? { timeoutMs } : {}),
    ...(auth !== undefined ? { auth } : {}),
  };
}

/** Matches everything except the unreserved characters of RFC 3986. */
const RESERVED = /[^A-Za-z0-9_.~-]/g;

function readQuery(options: Options): string | undefined {
  if (!options.isTable('query')) {
    const text = options.text('query');
    return text === undefined ? undefined : Buffer.from(text, 'latin1').toString('utf8');
  }
  const encode = (text: string) => percentEncode(text, RESERVED);
  const pairs = [...options.map('query')!].map(([name, value]) => `${encode(name)}=${encode(value)}`);
  return pairs.join('&');
}

function readTimeout(options: Options): number | undefined {
  const written = options.text('timeout');
  if (written === undefined) return undefined;
  const ms = durationMs(written);
  if (ms === null)
    throw new ScriptError(
      'mix.http.request: timeout must be a number of seconds or a duration such as "30s" or "500ms"',
    );
  return ms;
}

function readAuth(options: Options): HttpRequest['auth'] {
  const auth = options.map('auth');
  if (auth === undefined) return undefined;
  // CONNMIX uses both spellings.
  const [username, password] = [auth.get('username') ?? auth.get('user'), auth.get('password') ?? auth.get('pass')];
  return { username: username ?? '', password: password ?? '' };
}

function responseTable({ status, headers, cookies, body, url }: HttpResponse) {
  return new Map<string, string | bigint | Buffer | Map<string, Buffer>>([
    ['status_code', BigInt(status)],
    ['headers', byteValues(new Map([...headers].map(([name, value]) => [headerName(name), value])))],
    ['cookies', byteValues(cookies)],
    ['body', body],
    ['body_size', BigInt(body.length)],
    ['url', url],
  ]);
}

/** Converts latin1 strings to bytes. */
function byteValues(map: ReadonlyMap<string, string>): Map<string, Buffer> {
  return new Map([...map].map(([name, value]) => [name, Buffer.from(value, 'latin1')]));
}
