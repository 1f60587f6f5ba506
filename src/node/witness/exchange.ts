/** The two ends of a request to `cluster.witnessUrl`. */
import { randomUUID } from 'node:crypto';
import * as http from 'node:http';
import * as https from 'node:https';
import type { WitnessOutcome } from '../../core/membership/cut-off-detector.js';
import type { MeshPartition, Requester } from '../../core/mesh/mesh-partition.js';
import { hostResolver } from '../../net/host-resolver.js';
import { connectionErrorText, takeBasicCredentials } from '../../net/http-connections.js';
import { WITNESS_HEADER, type WitnessHandler } from '../../net/witness-header.js';
import type { Keys } from '../../peer-transport/key-derivation.js';
import { decodeRequest, decodeResponse, encodeRequest, encodeResponse } from './messages.js';

/** This leaves time for a proxy to try a lost machine first, and for the witness to ping its members. */
const TIMEOUT_MS = 4000;
/** Maximum number of requests that wait for those pings. Further requests get a plain response. */
const MAX_WAITING = 1024;
const MAX_LOCATION_LENGTH = 200;

/** Sends one request. It uses a new connection, so that a TCP load balancer also chooses a node each time. */
export function askWitness(witnessUrl: string, keys: Keys, { nodeId, boot }: Requester): Promise<WitnessOutcome> {
  const url = new URL(witnessUrl);
  const authorization = takeBasicCredentials(url);
  const nonce = randomUUID();
  const headers = {
    [WITNESS_HEADER]: encodeRequest(keys, { nodeId, boot, nonce }),
    'user-agent': 'lumesh-witness',
    ...(authorization !== null && { authorization }),
  };
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  return new Promise((resolve) => {
    const fail = (problem: string): void => resolve({ kind: 'failed', problem });
    (url.protocol === 'https:' ? https : http)
      .get(url, { headers, signal, agent: false, lookup: hostResolver.lookup })
      .on('socket', (socket) => socket.unref())
      .on('error', (error) => fail(signal.aborted ? 'the request timed out' : connectionErrorText(error)))
      .on('response', (received) => {
        received.destroy();
        const response = decodeResponse(keys, nonce, String(received.headers[WITNESS_HEADER] ?? ''));
        if (response !== null) resolve(response);
        else fail(describeInvalid(received));
      });
  });
}

function describeInvalid({ statusCode = 0, headers: { location } }: http.IncomingMessage): string {
  if (statusCode < 300 || statusCode >= 400 || location === undefined)
    return `the response (status ${statusCode}) has no valid ${WITNESS_HEADER} header`;
  // The query is omitted because it can repeat a credential from the setting.
  const target = JSON.stringify(location.split('?')[0].slice(0, MAX_LOCATION_LENGTH));
  return `the response is a redirect (status ${statusCode}) to ${target}, which the node does not follow, so set the public URL that clients use`;
}

/** Every node with a secret responds, whether or not it has a `cluster.witnessUrl` itself. */
export function witnessHandler(partition: MeshPartition, keys: () => Keys, isReady: () => boolean): WitnessHandler {
  let waiting = 0;
  return (header, done) => {
    const request = header === '' || waiting >= MAX_WAITING ? null : decodeRequest(keys(), header);
    if (request === null) return done({});
    waiting++;
    partition.respondAsWitness(request, isReady, (response) => {
      waiting--;
      done({ [WITNESS_HEADER]: encodeResponse(keys(), request.nonce, response) });
    });
  };
}
