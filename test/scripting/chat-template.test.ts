/** Tests the script of the chat template with failures that its own Lua tests cannot cause. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { loadScript } from './harness.js';

t.test('Chat template: the sender receives the error of a publish that fails late', async (t) => {
  const lua = readFileSync('templates/chat/lua/entry.websocket.lua', 'utf8');
  const { host, connect, sendText } = await loadScript(t, lua, { options: [{ name: 'publish', value: 'room.*' }] });
  host.publishResult = { ...host.publishResult, kind: 'refused', reason: 'overloaded', problem: 'no route' };
  const client = connect();
  sendText(client, JSON.stringify({ op: 'say', room: 'lobby', text: 'Hello' }));
  host.release();
  t.strictSame(client.texts, ['{"error":"no route"}']);
});
