/** Calls one method of the HTTP API on reused connections, without retries. */
import { Agent, request } from 'node:http';

/**
 * Returns a function that posts a body to the ports in turn. It resolves with null for status 200, and otherwise with the
 * response or the error code.
 */
export function httpCaller(ports, method) {
  const agent = new Agent({ keepAlive: true, timeout: 4000 });
  const options = { agent, host: '127.0.0.1', method: 'POST', path: `/v2/${method}` };
  const headers = { 'content-type': 'application/json' };
  let calls = 0;
  return (body) =>
    new Promise((resolve) => {
      const respond = (response) => {
        let problem = response.statusCode === 200 ? null : `${response.statusCode} `;
        if (problem === null) response.resume();
        else response.on('data', (bytes) => (problem += bytes));
        response.on('close', () => resolve(problem));
      };
      request({ ...options, headers, port: ports[calls++ % ports.length] }, respond)
        .on('error', ({ code }) => resolve(code))
        .end(body);
    });
}
