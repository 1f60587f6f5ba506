/** The server-sent events client that Lua tests control. Unlike a browser, it never reconnects. */
import { type ClientRequest, get, type IncomingMessage } from 'node:http';
import { setImmediate } from 'node:timers/promises';
import { TestClient } from './client.js';

const MAX_BODY_CHARACTERS = 1000;
/** These events carry nothing for the application. */
const HIDDEN_EVENTS = ['ready', 'position', 'heartbeat'];

export class SseClient extends TestClient {
  private readonly request: ClientRequest;
  private lastEventId: string | undefined;

  constructor(url: string, headers: Record<string, string> | undefined, onChange: () => void) {
    super(onChange);
    this.request = get(url, { headers, agent: false }, (response) => this.read(response));
    this.request.on('error', ({ message }) => this.onClose({ reason: message }));
  }

  private read(response: IncomingMessage): void {
    const status = response.statusCode;
    let text = '';
    response.setEncoding('utf8').on('data', (chunk: string) => {
      if (status !== 200) {
        text = (text + chunk).slice(0, MAX_BODY_CHARACTERS);
        return;
      }
      // The node's line separator is always a single line feed.
      const blocks = (text + chunk).split('\n\n');
      text = blocks.pop()!;
      for (const block of blocks) this.onBlock(block);
    });
    response.on('close', () => this.onClose(status === 200 ? {} : { status, reason: text.trim() }));
  }

  private onBlock(block: string): void {
    const valuesOf = (field: string): string[] =>
      block.split('\n').flatMap((line) => (line.startsWith(`${field}:`) ? line.replace(/^\w+: ?/, '') : []));
    this.lastEventId = valuesOf('id').at(-1) ?? this.lastEventId;
    const lines = valuesOf('data');
    if (lines.length === 0) return;
    const [type = 'message'] = valuesOf('event');
    const data = lines.join('\n');
    if (type === 'ready') this.onOpen();
    if (type === 'close') this.onClose(JSON.parse(data));
    else if (!HIDDEN_EVENTS.includes(type)) this.onData({ data: Buffer.from(data), type, id: this.lastEventId });
  }

  send(): void {
    throw new Error('an SSE client cannot send; use t:call_script or t:publish');
  }

  /** SSE has no ping. On loopback, written bytes are readable at once, so each side needs one event-loop iteration. */
  async flush(): Promise<void> {
    await setImmediate();
    await setImmediate();
  }

  close(): void {
    this.destroy();
  }

  destroy(): void {
    this.request.destroy();
  }
}
