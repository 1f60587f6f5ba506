/** A proxy in front of the API that records responses, adds fields to them as a later release may, and injects failures. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { text } from 'node:stream/consumers';
import type { Test } from 'tap';
import { isObject } from '../../../../../src/api/json.js';

export class Gateway {
  /** The node's responses, without the added fields. */
  readonly responses: { readonly status: number; readonly body: string }[] = [];
  /** These replace the next responses, after the node has executed the call. */
  readonly faults: ('silence' | 'unavailable')[] = [];

  constructor(private readonly api: string) {}

  async listen(t: Test, port: number): Promise<void> {
    const server = createServer((incoming, outgoing) => this.forward(incoming, outgoing));
    t.teardown(() => server.close().closeAllConnections());
    await once(server.listen(port, '127.0.0.1'), 'listening');
  }

  private async forward(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const { method, headers, url } = incoming;
    const upstream = request(`http://${this.api}${url}`, { method, headers, agent: false });
    const [response] = await once(incoming.pipe(upstream), 'response');
    const body = await text(response);
    if (url === '/v2/openapi.json') return void outgoing.writeHead(response.statusCode).end(body);
    this.responses.push({ status: response.statusCode, body });
    const fault = this.faults.shift();
    if (fault === 'silence') return;
    if (fault === 'unavailable')
      return void outgoing.writeHead(503, { 'content-type': 'text/html' }).end('<h1>Service Unavailable</h1>');
    const extended = JSON.parse(body, (_, value) => (isObject(value) ? { ...value, addedLater: 1 } : value));
    outgoing.writeHead(response.statusCode, { 'content-type': 'application/json' }).end(JSON.stringify(extended));
  }
}
