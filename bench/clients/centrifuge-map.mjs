/** A map subscriber that sends the same commands as centrifuge-js, and counts entries instead of parsing them. */
import { centrifugeAddress } from './centrifuge.mjs';
import { RawClient } from './websocket.mjs';

const [STREAM, STATE] = [1, 2];
/** Lets the server replace the channel's name in pushes with a number. */
const CHANNEL_COMPACTION = 1;
const KEY = Buffer.from('"key":');

function countKeys(frame) {
  let count = 0;
  for (let at = frame.indexOf(KEY); at >= 0; at = frame.indexOf(KEY, at + KEY.length)) count++;
  return count;
}

export class MapSubscriber {
  /** The number of entries and changes received. */
  received = 0;
  #client;
  #lastId = 0;
  #onReply = null;

  static async open(port) {
    const subscriber = new MapSubscriber();
    subscriber.#client = await RawClient.open(centrifugeAddress(port));
    subscriber.#client.onFrame = (_client, buffer, from, end) => subscriber.#receive(buffer.subarray(from, end));
    await subscriber.#call('connect', {});
    return subscriber;
  }

  #receive(frame) {
    this.received += countKeys(frame);
    if (frame.length === 2) return this.#client.send('{}');
    if (this.#onReply !== null && frame.includes(`{"id":${this.#lastId},`)) this.#onReply(frame.latin1Slice());
  }

  async #call(method, request) {
    this.#client.send(JSON.stringify({ id: ++this.#lastId, [method]: request }));
    const reply = await new Promise((resolve) => (this.#onReply = resolve));
    this.#onReply = null;
    if (reply.includes('"error"')) throw new Error(reply);
    return reply;
  }

  /** Fetches pages of `limit` entries until the subscription is live. */
  async subscribe(channel, limit) {
    const base = { channel, type: 1, flag: CHANNEL_COMPACTION, limit };
    let position = null;
    for (let request = { ...base, phase: STATE }; ;) {
      const reply = await this.#call('subscribe', request);
      if (!reply.includes('"phase"')) return;
      const { phase, cursor, offset, epoch } = JSON.parse(reply).subscribe;
      if (position === null || phase === STREAM) position = { offset, epoch };
      request = { ...base, ...position, phase: cursor ? STATE : STREAM, cursor };
    }
  }

  unsubscribe(channel) {
    return this.#call('unsubscribe', { channel });
  }

  close() {
    this.#client.close();
  }
}
