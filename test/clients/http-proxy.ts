/** An HTTP proxy in front of a node, which records calls and can hold, lose or replace their responses. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import type { Test } from 'tap';

/** `reset` and `hang` lose the response of an executed call. The others replace the call. */
export type Fault =
  | 'reset'
  | 'hang'
  | { readonly status: number; readonly body: string; readonly headers?: Record<string, string> };

/** With the name of a certificate, the proxy serves HTTPS. The drivers trust only `first`. */
export async function startProxy(t: Test, target: string, certificate?: 'first' | 'second') {
  const calls: { method: string; params: Record<string, unknown> }[] = [];
  /** The faults for the next calls. `undefined` lets a call pass. */
  const faults: (Fault | undefined)[] = [];
  const count = (name: string): number => calls.filter(({ method }) => method === name).length;
  let beforeForwarding = async (): Promise<void> => {};
  const pem = (part: string) => readFileSync(`test/api/fixtures/${certificate}.${part}.pem`);
  const server = certificate ? createTlsServer({ cert: pem('cert'), key: pem('key') }) : createServer();
  server.on('request', async (request, response) => {
    // Common firewalls have this rule.
    if (!request.headers['user-agent']) return response.writeHead(403).end();
    if (request.method === 'OPTIONS') return response.writeHead(204).end();
    const body = await text(request);
    calls.push({ method: request.url!.replace('/v2/', ''), params: JSON.parse(body) });
    await beforeForwarding();
    const fault = faults.shift();
    if (typeof fault === 'object') return response.writeHead(fault.status, fault.headers).end(fault.body);
    const headers = { 'content-type': 'application/json', authorization: request.headers.authorization ?? '' };
    const reply = await fetch(`${target}${request.url}`, { method: 'POST', headers, body }).catch(() => null);
    if (reply === null || fault === 'reset') return response.destroy();
    const result = await reply.text();
    return fault === 'hang' ? response : response.writeHead(reply.status).end(result);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close().closeAllConnections());

  /** Waits for a method's call with the given number, and holds it until the returned function is called. */
  const holdCall = (method: string, number: number): Promise<() => void> =>
    new Promise((held) => {
      beforeForwarding = async () => {
        if (calls.at(-1)?.method === method && count(method) === number) await new Promise<void>(held);
      };
    });
  const url = `${certificate ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, calls, faults, count, holdCall };
}
