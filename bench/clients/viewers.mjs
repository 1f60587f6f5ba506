/** The viewers of live rooms, which use the Centrifugo JSON protocol. */
import { fork } from 'node:child_process';
import { constants, inflateRawSync } from 'node:zlib';
import { RawClient } from './websocket.mjs';

const PING = '{}';

/**
 * Connects and subscribes. A sampled viewer decodes each comment, checks its offset and records its delay. The others keep
 * only their last frame, so that the clients need less CPU time than the server.
 */
export async function joinRoom(address, channel, { isSampled = true, readsHistory = false } = {}) {
  const client = await RawClient.open(address);
  const delays = [];
  let [id, offset, last] = [0, 0, null];
  let closeError = null;
  const call = (command) => client.send(JSON.stringify({ id: ++id, ...command }));
  await new Promise((resolve, reject) => {
    let isJoined = false;
    client.onClose = (_client, code) => {
      closeError = new Error(`a viewer was disconnected with code ${code}`);
      reject(closeError);
    };
    client.onFrame = (_client, buffer, start, end) => {
      const frame = { bytes: Buffer.from(buffer.subarray(start, end)), isCompressed: client.isCompressed };
      if (isJoined && !isSampled && end - start > PING.length) {
        last = frame;
        return;
      }
      for (const reply of decode(frame)) {
        if (reply.error) throw new Error(`a command failed: ${reply.error.message}`);
        if (reply.push) receive(reply.push.pub);
        else if (reply.id === undefined) client.send(PING);
        isJoined ||= (readsHistory ? reply.history : reply.subscribe) !== undefined;
      }
      if (isJoined) resolve();
    };
    call({ connect: {} });
    call({ subscribe: { channel } });
    if (readsHistory) call({ history: { channel, limit: 50, reverse: true } });
  });
  function receive(publication) {
    if (offset > 0 && publication.offset !== offset + 1) throw new Error(`${publication.offset} followed ${offset}`);
    offset = publication.offset;
    delays.push(Number(process.hrtime.bigint()) / 1e6 - publication.data.sentAt);
  }
  return {
    delays,
    lastOffset() {
      if (closeError !== null) throw closeError;
      return last === null ? offset : decode(last).findLast(({ push }) => push).push.pub.offset;
    },
    publish: (to, data) => call({ publish: { channel: to, data } }),
    close: () => client.close(),
  };
}

function decode({ bytes, isCompressed }) {
  const text = String(isCompressed ? inflateRawSync(bytes, { finishFlush: constants.Z_SYNC_FLUSH }) : bytes);
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

/** Starts a process for viewers, so that their work does not delay the other clients. Calls must not overlap. */
export function startViewers() {
  const child = fork(new URL('./viewers-process.mjs', import.meta.url));
  let pending;
  child.on('message', ({ result }) => pending.resolve(result));
  child.on('exit', (code) => pending?.reject(new Error(`the process of the viewers exited with status ${code}`)));
  return {
    call: (method, ...args) =>
      new Promise((resolve, reject) => {
        pending = { resolve, reject };
        child.send({ method, args });
      }),
    stop: () => child.kill(),
  };
}
