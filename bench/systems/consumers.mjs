/**
 * Workers for the first channel of the clusters in durable.mjs. A worker has `pull(max)`, which resolves with one handle
 * per message, `ack(handles)`, which resolves when the server has confirmed, and `close()`.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { openRequester } from '../clients/jetstream.mjs';
import { RawClient, textFrame } from '../clients/websocket.mjs';

const LEASE_SECONDS = 60;

const openAll = (ports, count, open) =>
  Promise.all(Array.from({ length: count }, (_, i) => open(ports[i % ports.length])));

export function lumeshPool({ apis }, consumer, workers) {
  return openAll(apis, workers, async (port) => {
    const client = await RawClient.open({ port, path: '/ws/v2' });
    let onResponse;
    client.listen((_client, buffer, start, end) => onResponse(JSON.parse(buffer.toString('utf8', start, end))));
    const call = (name, fields) =>
      new Promise((resolve, reject) => {
        onResponse = ({ error, result }) =>
          error ? reject(new Error(`${name} failed: ${error.message}`)) : resolve(result);
        const params = { channel: 'orders.0', consumer, ...fields };
        client.write(textFrame(JSON.stringify({ jsonrpc: '2.0', method: `consumers.${name}`, params, id: 1 })));
      });
    return {
      pull: async (max) =>
        (await call('pull', { max, waitSeconds: 10, leaseSeconds: LEASE_SECONDS })).messages.map((one) => one.position),
      ack: (positions) => call('ack', { positions }),
      close: () => client.close(),
    };
  });
}

export async function jetStreamPool({ ports }, consumer, workers) {
  const admin = await openRequester(ports[0]);
  const config = {
    durable_name: consumer,
    ack_policy: 'explicit',
    ack_wait: LEASE_SECONDS * 1e9,
    max_ack_pending: 1000,
  };
  const { error } = await new Promise((resolve) => {
    admin.onResponse = (_id, response) => resolve(response);
    admin.send(
      `$JS.API.CONSUMER.DURABLE.CREATE.orders0.${consumer}`,
      JSON.stringify({ stream_name: 'orders0', config }),
      0,
    );
    admin.flush();
  });
  admin.close();
  if (error) throw new Error(`cannot create consumer ${consumer}: ${error.description}`);
  let opened = 0;
  return openAll(ports, workers, (port) => openJetStreamWorker(port, consumer, `${consumer}-${opened++}`));
}

async function openJetStreamWorker(port, consumer, inbox) {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
  socket.write(`CONNECT {"verbose":false,"pedantic":false,"headers":false}\r\nSUB ${inbox} 1\r\nPING\r\n`);
  for (let text = ''; !text.includes('PONG');) [text] = await once(socket, 'data');
  let input = '';
  let expected = { count: 0, subjects: [], resolve: () => {} };
  // The payloads have no line breaks, and each follows a line `MSG subject sid [reply] length`.
  let header = null;
  socket.on('data', (text) => {
    const lines = (input + text).split('\r\n');
    input = lines.pop();
    for (const line of lines) {
      if (header !== null) {
        if (expected.subjects.push(header.split(' ')[3]) === expected.count) expected.resolve(expected.subjects);
        header = null;
      } else if (line.startsWith('MSG ')) header = line;
      else if (line === 'PING') socket.write('PONG\r\n');
      else if (line.startsWith('-ERR')) throw new Error(`NATS refused a command: ${line}`);
    }
  });
  const request = (commands, count) =>
    new Promise((resolve) => {
      expected = { count, subjects: [], resolve };
      socket.write(commands, 'latin1');
    });
  return {
    pull(max) {
      const body = `{"batch":${max}}`;
      return request(`PUB $JS.API.CONSUMER.MSG.NEXT.orders0.${consumer} ${inbox} ${body.length}\r\n${body}\r\n`, max);
    },
    ack: (subjects) =>
      request(
        subjects.map((to, i) => `PUB ${to} ${i === subjects.length - 1 ? `${inbox} ` : ''}0\r\n\r\n`).join(''),
        1,
      ),
    close: () => socket.destroy(),
  };
}
