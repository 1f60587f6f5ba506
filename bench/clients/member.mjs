/** A Centrifuge client that sends one command at a time, without retries. It does not parse replies, which can be large. */
import { centrifugeAddress } from './centrifuge.mjs';
import { TIMEOUT_MS, tokenOf } from './device.mjs';
import { RawClient } from './websocket.mjs';

export class Member {
  #link = null;
  #lastId = 0;
  #replied = () => {};

  /** Connects and subscribes. Resolves with false on failure. */
  async join(port, user, subscribe) {
    this.#link = await RawClient.open(centrifugeAddress(port)).catch(() => null);
    if (this.#link === null) return false;
    this.#link.listen((_link, buffer, start, end) => this.#receive(buffer.subarray(start, end)));
    return (await this.call({ connect: { token: tokenOf(user) } })) > 0 && (await this.call({ subscribe })) > 0;
  }

  /** Resolves with the size of the reply, or with 0 after an error or a timeout, by default that of centrifuge-js. */
  call(command, timeoutMs = TIMEOUT_MS) {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, timeoutMs, 0);
      this.#replied = (bytes) => {
        clearTimeout(timer);
        resolve(bytes);
      };
      this.#link.send(JSON.stringify({ id: ++this.#lastId, ...command }));
    });
  }

  #receive(frame) {
    if (frame.length === 2) return this.#link.send('{}');
    const at = frame.indexOf(`{"id":${this.#lastId},`);
    if (at >= 0) this.#replied(frame.subarray(at, at + 24).includes('"error"') ? 0 : frame.length - at);
  }

  close() {
    this.#link?.close();
  }
}
