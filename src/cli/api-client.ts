/** How client commands reach a running node: the calls of its HTTP API, and what both APIs have in common. */

import { readFileSync } from 'node:fs';
import { Agent, type Dispatcher, fetch } from 'undici';
import { readVariable } from '../config/variables.js';
import { escapeControlChars } from '../observability/escape-control-chars.js';
import { CommandError, EXIT } from './exit.js';

/** How the other side of TLS is looked at. */
export interface TrustOptions {
  /** PEM file of an authority that is trusted in the place of those of the system. */
  readonly cacert?: string;
  /** Any certificate will do. */
  readonly insecure?: boolean;
}

export interface ClientOptions extends TrustOptions {
  /** Base URL of the node's API, such as http://127.0.0.1:6789; host:port will do. */
  readonly api: string;
  /** name:password */
  readonly user?: string;
  /** Seconds that a node may take to answer. */
  readonly timeout?: number;
}

/** In seconds. */
export const patience = ({ timeout = 10 }: ClientOptions): number => timeout;

/** A node's answer to a call, or an event. */
interface Said {
  readonly E?: { readonly c: number; readonly m: string } | null;
  readonly r?: unknown;
  readonly e?: string;
  readonly p?: Readonly<Record<string, unknown>>;
}

/** The result of a call. Throws CommandError with the node's no, or that it could not be reached. */
export async function call<Result>(options: ClientOptions, path: string, body?: unknown): Promise<Result> {
  const url = address(options, path);
  const dispatcher = trusting(options);
  const headers: Record<string, string> = { ...login(options) };
  if (body !== undefined) headers['content-type'] = 'application/json';
  try {
    const response = await fetch(url, {
      method: body === undefined ? 'GET' : 'POST',
      headers,
      body: body === undefined ? undefined : JSON.stringify(body),
      dispatcher,
      signal: AbortSignal.timeout(patience(options) * 1000),
    });
    return readSaid(await response.text()).r as Result;
  } catch (error) {
    throw unreachable(options, error);
  }
}

/** Throws a node's no as CommandError, and another error where something else than a node speaks. */
export function readSaid(text: string): Said {
  const said = text.startsWith('{') ? (JSON.parse(text) as Said) : null;
  if (said?.E) throw new CommandError(EXIT.refused, `error ${said.E.c}: ${escapeControlChars(said.E.m)}`);
  if (said !== null && (said.E === null || said.e !== undefined)) return said;
  throw new Error(`its answer is ${said === null ? 'no JSON' : 'none of a node'}: ${firstLine(text)}`);
}

/** Whose certificates are believed. */
export function trust({ cacert, insecure }: TrustOptions): { rejectUnauthorized?: boolean; ca?: Buffer } {
  if (insecure) return { rejectUnauthorized: false };
  try {
    return cacert === undefined ? {} : { ca: readFileSync(cacert) };
  } catch (error) {
    throw new CommandError(EXIT.usage, `--cacert ${cacert} cannot be read: ${(error as Error).message}`);
  }
}

/** How connections are made; undefined: as Node.js does. */
function trusting(options: TrustOptions): Dispatcher | undefined {
  return options.insecure || options.cacert !== undefined ? new Agent({ connect: trust(options) }) : undefined;
}

export function address({ api }: ClientOptions, path: string): URL {
  const text = api.includes('://') ? api : `http://${api}`;
  if (!/^https?:\/\//.test(text) || !URL.canParse(text))
    throw new CommandError(EXIT.usage, `"${api}" is no address of an API; expected http://host:port`);
  const { href, origin } = new URL(text);
  // Not shown: there may be a password in it.
  if (href !== `${origin}/`)
    throw new CommandError(
      EXIT.usage,
      '--api is http://host:port and nothing more; a login goes into --user or LUMESH_USER',
    );
  return new URL(path, origin);
}

export function login(options: ClientOptions): Record<string, string> {
  const user = options.user ?? readVariable(process.env, 'LUMESH_USER');
  if (user && !user.includes(':')) throw new CommandError(EXIT.usage, '--user (or LUMESH_USER) must be name:password');
  return user ? { authorization: `Basic ${Buffer.from(user).toString('base64')}` } : {};
}

/** What a command says that got no answer; a node's no stays what it is. */
export function unreachable(options: ClientOptions, error: unknown): CommandError {
  if (error instanceof CommandError) return error;
  const late = error instanceof Error && error.name === 'TimeoutError';
  const cause = late ? `no answer within ${patience(options)} s` : causeOf(error);
  const hint = hintOf(options.api, cause) ?? 'is a node running there? --api URL names another';
  return new CommandError(EXIT.unreachable, `${options.api} cannot be reached (${cause}); ${hint}`);
}

/** What to look at where an address gives this error; undefined for most. */
export function hintOf(url: string, cause: string): string | undefined {
  if (/CERT|LEAF_SIGNATURE/.test(cause)) return '--cacert FILE names who signed its certificate, --insecure takes any';
  const scheme = /^\w+(?=:\/\/)/.exec(url)?.[0] ?? 'http';
  if (scheme === 'https' || scheme === 'wss')
    return /SSL|EPROTO/.test(cause) ? `does it want ${scheme.slice(0, -1)}?` : undefined;
  return /UND_ERR_SOCKET|ECONNRESET|speaks TLS/.test(cause) ? `does it want ${scheme}s?` : undefined;
}

/** Enough of a server's answer to tell what it is. */
export function firstLine(text: string): string {
  return escapeControlChars(text.trim().split('\n')[0].slice(0, 200));
}

/** What is behind fetch's "fetch failed": ECONNREFUSED, ENOTFOUND, or a text. */
export function causeOf(error: unknown): string {
  const cause = error instanceof Error ? (error.cause ?? error) : error;
  const code = (cause as { code?: string } | null)?.code;
  return code ?? (cause instanceof Error ? cause.message : String(cause));
}
