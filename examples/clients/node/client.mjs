/** Publishes over HTTP, the WebSocket API and gRPC. Usage: node client.mjs API_URL GRPC_ADDRESS CHANNEL TEXT */
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { WebSocket } from 'ws';

const [api, grpcAddress, channel, text] = process.argv.slice(2);
const user = process.env.LUMESH_USER;
const authHeader = user ? { authorization: `Basic ${Buffer.from(user).toString('base64')}` } : {};

async function overHttp() {
  const body = JSON.stringify({ channel, data: text });
  const headers = { 'content-type': 'application/json', ...authHeader };
  const response = await fetch(`${api}/v2/publish`, { method: 'POST', headers, body });
  if (!response.ok) throw new Error(`publish failed: ${await response.text()}`);
  return response.json();
}

async function overWebSocket() {
  const socket = new WebSocket(`${api.replace('http', 'ws')}/ws/v2`, { headers: authHeader });
  await once(socket, 'open');
  // The WebSocket API is JSON-RPC 2.0. Requests can be concurrent, and each response has the ID of its request.
  socket.send(JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'publish', params: { channel, data: text } }));
  const [message] = await once(socket, 'message');
  socket.close();
  const { result, error } = JSON.parse(message);
  if (error) throw new Error(`publish failed: ${error.message}`);
  return result;
}

async function overGrpc() {
  const proto = fileURLToPath(new URL('../../../proto/lumesh.proto', import.meta.url));
  const { Lumesh } = grpc.loadPackageDefinition(loadSync(proto, { longs: Number, defaults: true })).lumesh.v1;
  const client = new Lumesh(grpcAddress, grpc.credentials.createInsecure());
  const metadata = grpc.Metadata.fromHttp2Headers(authHeader);
  const request = { channel, data: Buffer.from(text) };
  const reply = await new Promise((resolve, reject) => {
    const done = (error, value) => (error ? reject(error) : resolve(value));
    client.publish(request, metadata, { deadline: Date.now() + 10_000 }, done);
  });
  client.close();
  return { delivered: reply.success, failed: reply.fail };
}

for (const [transport, publish] of Object.entries({ http: overHttp, websocket: overWebSocket, grpc: overGrpc })) {
  const { delivered, failed } = await publish();
  console.log(`${transport}: success ${delivered}, fail ${failed}`);
}
