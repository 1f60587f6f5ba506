/** Keeps one WebSocket in the room, and replaces it after a failure. */
export const VIDEO = 42;
const BANNED = 4003;
const PING_MS = 15_000;

export async function post(path, body) {
  const response = await fetch(path, {
    method: 'POST',
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(10_000),
  });
  const result = await response.json();
  if (!response.ok) throw new Error(result.error);
  return result;
}

export class Connection {
  #socket = null;
  /** The callbacks of the unanswered requests. The script responds in order. */
  #pending = [];
  #failures = 0;
  #pinger = 0;

  /** `on` has the callbacks `opened`, `joined`, `lost` and `banned`, and `message` for each published message. */
  constructor(name, on) {
    this.name = name;
    this.on = on;
    this.#open();
  }

  /** Resolves with the response, which has either `success` or `error`. */
  ask(request) {
    if (this.#socket?.readyState !== WebSocket.OPEN) return Promise.resolve({ error: 'you are not connected' });
    this.#socket.send(JSON.stringify({ ...request, video: VIDEO }));
    return new Promise((resolve) => this.#pending.push(resolve));
  }

  async #open() {
    const session = await post('session', { name: this.name }).catch(() => null);
    if (session === null) return this.#retry();
    const socket = new WebSocket(session.token ? `${session.websocket}?token=${session.token}` : session.websocket);
    this.#socket = socket;
    // A browser can take minutes to notice a broken connection, so the page sends its own pings.
    let wasHeard = false;
    this.#pinger = setInterval(() => {
      if (wasHeard) this.ask({ op: 'ping' });
      else this.#close(socket, false);
      wasHeard = false;
    }, PING_MS);
    socket.onopen = () => this.#join(socket, session);
    socket.onclose = ({ code }) => this.#close(socket, code === BANNED);
    socket.onmessage = ({ data }) => {
      wasHeard = true;
      const message = JSON.parse(data);
      if (message.success || message.error) this.#pending.shift()(message);
      else this.on.message(message);
    };
  }

  async #join(socket, session) {
    this.on.opened(session);
    for (const op of ['join', 'watch']) {
      const { error } = await this.ask({ op });
      if (error) return this.#close(socket, error === 'you are banned');
    }
    this.#failures = 0;
    this.on.joined();
  }

  #close(socket, isBanned) {
    if (socket !== this.#socket) return;
    this.#socket = null;
    socket.close();
    clearInterval(this.#pinger);
    for (const resolve of this.#pending.splice(0)) resolve({ error: 'the connection was lost' });
    if (isBanned) this.on.banned();
    else this.#retry();
  }

  /** The jitter keeps the viewers of a failed node from returning all at once. */
  #retry() {
    this.on.lost();
    this.#failures++;
    setTimeout(() => this.#open(), Math.random() * Math.min(20_000, 1000 * 2 ** this.#failures));
  }
}
