/** Tests logging when standard output is full or slow. */
import t from 'tap';
import { LogDestination } from '../../src/observability/log-destination.js';

/** A fake descriptor. Each scripted result is a number of bytes to accept or an error code to throw. */
function descriptor() {
  const results: (number | string)[] = [];
  let text = '';
  return {
    answers: results,
    text: () => text,
    write(bytes: Uint8Array): number {
      const result = results.shift() ?? bytes.length;
      if (typeof result === 'string') throw Object.assign(new Error(result), { code: result });
      text += Buffer.from(bytes.subarray(0, result)).toString();
      return result;
    },
  };
}

function setUp() {
  const fd = descriptor();
  const events: string[] = [];
  const output = new LogDestination(
    {
      dropped: (lines, why) => void events.push(`dropped ${lines} ${why}`),
      recovered(lines, why) {
        events.push(`recovered ${lines} ${why}`);
        output.write('lines were lost\n');
      },
    },
    (bytes) => fd.write(bytes),
  );
  return { fd, events, output };
}

t.test(
  'LogDestination: drops and counts lines while the disk is full, and reports the total once afterward',
  async (t) => {
    const { fd, events, output } = setUp();
    fd.answers.push('ENOSPC', 'ENOSPC');
    for (const line of ['a\n', 'b\n', 'c\n', 'd\n']) output.write(line);
    t.equal(fd.text(), 'c\nlines were lost\nd\n');
    t.strictSame(events, ['dropped 1 ENOSPC', 'dropped 1 ENOSPC', 'recovered 2 ENOSPC']);
  },
);

t.test('LogDestination: terminates a partially written line before the next one', async (t) => {
  const { fd, events, output } = setUp();
  fd.answers.push(3, 'ENOSPC', 'ENOSPC');
  output.write('abcdef\n');
  output.write('gone\n');
  output.write('whole\n');
  t.equal(fd.text(), 'abc\nwhole\nlines were lost\n');
  t.strictSame(events, ['dropped 1 ENOSPC', 'dropped 1 ENOSPC', 'recovered 2 ENOSPC']);
});

t.test('LogDestination: buffers up to 1 MiB for a slow reader and drops the rest', async (t) => {
  const { fd, events, output } = setUp();
  fd.answers.push(1, 'EAGAIN');
  output.write('one\n');
  output.write('two\n');
  t.equal(fd.text(), 'o');
  const long = `${'x'.repeat(600_000)}\n`;
  output.write(long);
  output.write(long);
  t.strictSame(events, ['dropped 1 EAGAIN']);
  output.finish();
  t.equal(fd.text(), `one\ntwo\n${long}`);
  output.finish();
});

t.test('LogDestination: finish() retries and then returns if the reader never reads', async (t) => {
  const { fd, events, output } = setUp();
  const attempts = 1000;
  fd.answers.push(...Array(attempts).fill('EAGAIN'));
  output.write('nobody reads this\n');
  output.finish();
  t.ok(fd.answers.length < attempts - 1, 'finish() retries the write');
  t.ok(fd.answers.length > 0, 'finish() returns while the reader is still blocked');
  t.strictSame([fd.text(), events], ['', []]);
  fd.answers.length = 0;
  output.finish();
  t.equal(fd.text(), 'nobody reads this\n', 'the line stayed in the buffer');
});
