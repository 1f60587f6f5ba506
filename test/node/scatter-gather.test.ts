import t from 'tap';
import { ScatterGather } from '../../src/core/mesh/scatter-gather.js';
import type { RpcOutcome } from '../../src/core/message.js';

type RequestHandler = (body: Uint8Array, reply: (ok: boolean, body: Uint8Array) => void) => void;

/** A fake mesh of three nodes whose last node times out. `finish` delivers the responses in reverse order. */
function mesh() {
  const requested: string[] = [];
  const late: (() => void)[] = [];
  let handler: RequestHandler = () => {};
  return {
    nodeId: 'n1',
    members: () => [{ nodeId: 'n2' }, { nodeId: 'n3' }],
    requested,
    handle: (_op: string, fn: RequestHandler) => {
      handler = fn;
    },
    request: (nodeId: string, _op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void) => {
      requested.push(nodeId);
      late.push(() => {
        if (nodeId === 'n3') done({ ok: false, reason: 'timeout', text: '' });
        else handler(body, (ok, answer) => done(ok ? { ok, body: answer } : { ok, reason: 'refused', text: '' }));
      });
    },
    finish: () => {
      while (late.length > 0) late.pop()!();
    },
  };
}

t.test('ScatterGather: queries all nodes or a named node and returns null for a timeout', async (t) => {
  const fake = mesh();
  const scatterGather = new ScatterGather<number, number>(fake, 'double', (request, respond) => respond(request * 2));
  const results: unknown[] = [];
  scatterGather.ask(4, (answers) => results.push([...answers]));
  t.strictSame(fake.requested.splice(0), ['n1', 'n2', 'n3']);
  t.strictSame(results, []);
  fake.finish();
  t.strictSame(results.splice(0), [
    [
      ['n1', 8],
      ['n2', 8],
      ['n3', null],
    ],
  ]);
  scatterGather.ask(5, (answers) => results.push([...answers]), 'n2');
  t.strictSame(fake.requested, ['n2']);
  fake.finish();
  t.strictSame(results, [[['n2', 10]]]);
});

t.test('ScatterGather: returns null for a response that is not JSON', async (t) => {
  const fake = mesh();
  const scatterGather = new ScatterGather<number, number>(fake, 'double', (request, respond) => respond(request * 2));
  fake.handle('double', (_body, reply) => reply(true, Buffer.from('{')));
  const results: unknown[] = [];
  scatterGather.ask(4, (answers) => results.push([...answers.values()]));
  fake.finish();
  t.strictSame(results, [[null, null, null]]);
});
