import t from 'tap';
import { ScatterGather } from '../../src/core/mesh/scatter-gather.js';
import type { RpcOutcome } from '../../src/core/message.js';

type Answerer = (body: Uint8Array, reply: (ok: boolean, body: Uint8Array) => void) => void;

/** A fake mesh of three nodes whose last node times out. `finish` delivers the responses in reverse order. */
function mesh() {
  const asked: string[] = [];
  const late: (() => void)[] = [];
  let answerer: Answerer = () => {};
  return {
    nodeId: 'n1',
    members: () => [{ nodeId: 'n2' }, { nodeId: 'n3' }],
    asked,
    handle: (_op: string, fn: Answerer) => {
      answerer = fn;
    },
    request: (nodeId: string, _op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void) => {
      asked.push(nodeId);
      late.push(() => {
        if (nodeId === 'n3') done({ ok: false, reason: 'timeout', text: '' });
        else answerer(body, (ok, answer) => done(ok ? { ok, body: answer } : { ok, reason: 'refused', text: '' }));
      });
    },
    finish: () => {
      while (late.length > 0) late.pop()!();
    },
  };
}

t.test('ScatterGather: queries all nodes or a named node and returns null for a timeout', async (t) => {
  const house = mesh();
  const survey = new ScatterGather<number, number>(house, 'double', (question, told) => told(question * 2));
  const heard: unknown[] = [];
  survey.ask(4, (answers) => heard.push([...answers]));
  t.strictSame(house.asked.splice(0), ['n1', 'n2', 'n3']);
  t.strictSame(heard, []);
  house.finish();
  t.strictSame(heard.splice(0), [
    [
      ['n1', 8],
      ['n2', 8],
      ['n3', null],
    ],
  ]);
  survey.ask(5, (answers) => heard.push([...answers]), 'n2');
  t.strictSame(house.asked, ['n2']);
  house.finish();
  t.strictSame(heard, [[['n2', 10]]]);
});

t.test('ScatterGather: returns null for a response that is not JSON', async (t) => {
  const house = mesh();
  const survey = new ScatterGather<number, number>(house, 'double', (question, told) => told(question * 2));
  house.handle('double', (_body, reply) => reply(true, Buffer.from('{')));
  const heard: unknown[] = [];
  survey.ask(4, (answers) => heard.push([...answers.values()]));
  house.finish();
  t.strictSame(heard, [[null, null, null]]);
});
