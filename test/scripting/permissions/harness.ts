/** Loads scripts on a listener with a token key and channel rules. */
import type { Test } from 'tap';
import type { HandshakeDecision } from '../../../src/scripting/callbacks/handshake.js';
import { TOKEN_SECRET, tokenOf } from '../../node/tokens.js';
import { until } from '../../support/until.js';
import { loadScript, REQUEST, RUN_ENTRY } from '../harness.js';

export const RULES = { subscribe: 'news.* user:{user}', publish: 'news.*' };
export const GUARDED = { token_hmac_secret: TOKEN_SECRET, ...RULES };

/** Returns a script that runs each message as Lua code. */
export const enforcing = (login = 'handshake') =>
  `access = require("access").enforce { login = "${login}" } ${RUN_ENTRY}`;

export async function load(t: Test, files: Parameters<typeof loadScript>[1], given: object = GUARDED, settings = {}) {
  const options = Object.entries(given).map(([name, value]) => ({ name, value }));
  const harness = await loadScript(t, files, { bind: '0.0.0.0', options, ...settings });
  const { host, script } = harness;

  /** Connects a WebSocket client or, with `channels`, an SSE client. Without a user, the client has no token. */
  async function open(user?: string, { claims = {}, channels = undefined, query = '' } = {}) {
    const connection = host.open(String(host.connections.size + 1));
    const request = { ...REQUEST, requestUri: `/?${user ? `token=${await tokenOf(user, claims)}` : query}` };
    const decision = await new Promise<HandshakeDecision>((done) =>
      channels ? script.events(connection, request, channels, done) : script.handshake(connection, request, done),
    );
    async function ask(message: string | object): Promise<string> {
      const before = connection.sent.length;
      harness.sendText(connection, typeof message === 'string' ? message : JSON.stringify(message));
      await until(() => connection.sent.length > before);
      return connection.texts.at(-1);
    }
    /** Evaluates a Lua expression in the client's callback, and returns all of its results. */
    const call = (expression: string) =>
      ask(`local conn = mix.connection() local results = table.pack(${expression})
        for i = 1, results.n do results[i] = tostring(results[i]) end
        return table.concat(results, "|")`);
    return { connection, decision, ask, call };
  }
  const warnings = () => host.lines.filter(({ level }) => level === 'warn').map(({ message }) => message);
  return { ...harness, open, warnings };
}
