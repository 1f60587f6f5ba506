/** Tests how the process log treats audit lines. */
import t from 'tap';
import { createLog } from '../../src/observability/log.js';
import { until } from '../support/until.js';

const logging = { level: 'error', format: 'json', levelFormat: 'name' } as const;

function start() {
  const output = { lines: [], error: '', dropped: 0 };
  const write = (bytes: Uint8Array): number => {
    if (output.error !== '') throw Object.assign(new Error(output.error), { code: output.error });
    output.lines.push(JSON.parse(String(bytes)));
    return bytes.length;
  };
  const count = (_name: string, by: number, label: string): void => {
    if (label === 'audit_lines') output.dropped += by;
  };
  return { output, log: createLog(logging, {}, { count }, { isTerminal: false, write }) };
}

t.test('Log: writes audit lines at every level, and in the reloaded format', async (t) => {
  const { output, log } = start();
  log.info('hidden');
  log.info('first', { audit: true });
  log.change({ ...logging, levelFormat: 'number' });
  log.info('second', { audit: true });
  t.has(output.lines, [
    { level: 'info', msg: 'first' },
    { level: 30, msg: 'second' },
  ]);
});

t.test('Log: buffers audit lines apart from other lines, and reports each loss of them', async (t) => {
  const { output, log } = start();
  const text = 'x'.repeat(600_000);
  for (const [error, auditLines] of [
    ['EAGAIN', 1],
    ['ENOSPC', 2],
    ['EAGAIN', 1],
  ] as const) {
    Object.assign(output, { error, lines: [], dropped: 0 });
    log.error(text);
    for (let i = 0; i < 2; i++) log.info(text, { audit: true });
    t.equal(output.dropped, auditLines);
    output.error = '';
    log.error('writable');
    await until(() => output.lines.at(-1)?.why === error, 'the loss is reported');
    t.equal(output.lines.at(-1).auditLines, auditLines);
  }
});
