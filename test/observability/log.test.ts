import { execFileSync } from 'node:child_process';
import t from 'tap';

/** Logs one event in a child process and returns its standard output. */
function written(format: 'auto' | 'json' | 'pretty', ...message: string[]): string {
  const log = new URL('../../dist/src/observability/log.js', import.meta.url);
  const program = `
    const { createLog } = await import('${log}');
    createLog({ level: 'info', format: '${format}' }, { node: 'a' }).info(process.argv[1] ?? 'ready', { clients: ['x', 'y'], text: 'two\\nlines' });`;
  return execFileSync(process.execPath, ['--input-type=module', '--eval', program, ...message], { encoding: 'utf8' });
}

t.test('Log: writes each event as one line in both JSON and pretty format', async (t) => {
  for (const format of ['json', 'auto'] as const)
    t.match(JSON.parse(written(format)), { node: 'a', msg: 'ready', clients: ['x', 'y'], text: 'two\nlines' });
  t.match(
    written('pretty', 'one\n[12:00:00.000] INFO: two'),
    /^\[[\d:.]+\] INFO: one\\n\[12:00:00.000\] INFO: two \{.*\}\n$/,
  );
  t.match(written('pretty'), /^\[[\d:.]+\] INFO: ready \{"node":"a","clients":\["x","y"\],"text":"two\\nlines"\}\n$/);
});

t.test('Log: writes the level as a name if levelFormat asks for it, also after a reload', async (t) => {
  const log = new URL('../../dist/src/observability/log.js', import.meta.url);
  const program = `
    const { createLog } = await import('${log}');
    const logging = { level: 'debug', format: 'json', levelFormat: 'name' };
    const log = createLog(logging, {});
    for (const level of ['debug', 'info', 'warn', 'error']) log[level]('text');
    for (const change of [{ levelFormat: 'number' }, {}, { format: 'pretty' }]) {
      log.change({ ...logging, ...change });
      log.warn('text');
    }`;
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', program], { encoding: 'utf8' });
  const lines = output.trim().split('\n');
  t.match(lines.pop(), /\] WARN: text$/);
  t.strictSame(
    lines.map((line) => JSON.parse(line).level),
    ['debug', 'info', 'warn', 'error', 40, 'warn'],
  );
});

function pretty(fields: object): string {
  const log = new URL('../../dist/src/observability/log.js', import.meta.url);
  const program = `
    const { createLog } = await import('${log}');
    createLog({ level: 'info', format: 'pretty' }, {}).error('failed', JSON.parse(process.argv[1]));`;
  const args = ['--input-type=module', '--eval', program, JSON.stringify(fields)];
  return execFileSync(process.execPath, args, { encoding: 'utf8' });
}

t.test('Pretty log: control characters are escaped in every field', async (t) => {
  const text = 'a\n\r\x1b[2J\x9b\u202eb';
  const keys = ['error', 'err', 'stack', 'name', 'pid', 'hostname', 'caller', 'time', 'level', 'other', text];
  const line = pretty({ ...Object.fromEntries(keys.map((key) => [key, text])), type: 'Error', nested: { text } });
  t.match(line, /^[ -~]+\n$/);
});

t.test('Pretty log: a Lua traceback is shown as indented lines', async (t) => {
  const error = 'entry.lua:2: boom\nstack traceback:\n\tentry.lua:2: in function <\x1b>\n[12:00:00.000] INFO: forged';
  t.strictSame(pretty({ error }).replace(/^\S+ /, '').split('\n'), [
    'ERROR: failed {"error":"entry.lua:2: boom"}',
    '    stack traceback:',
    '      entry.lua:2: in function <\\x1b>',
    '    [12:00:00.000] INFO: forged',
    '',
  ]);
});
