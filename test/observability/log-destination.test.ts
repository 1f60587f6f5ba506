/** Where log lines go when standard output does not take them. */
import t from 'tap';
import { LogDestination } from '../../src/observability/log-destination.js';

/** A descriptor that takes what it is told to; each answer is a number of bytes, or the code of an error. */
function descriptor() {
  const answers: (number | string)[] = [];
  let text = '';
  return {
    answers,
    text: () => text,
    write(bytes: Uint8Array): number {
      const answer = answers.shift() ?? bytes.length;
      if (typeof answer === 'string') throw Object.assign(new Error(answer), { code: answer });
      text += Buffer.from(bytes.subarray(0, answer)).toString();
      return answer;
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

t.test('lines are dropped and counted while the disk is full, and it is told once afterwards', async (t) => {
  const { fd, events, output } = setUp();
  fd.answers.push('ENOSPC', 'ENOSPC');
  for (const line of ['a\n', 'b\n', 'c\n', 'd\n']) output.write(line);
  t.equal(fd.text(), 'c\nlines were lost\nd\n');
  t.same(events, ['dropped 1 ENOSPC', 'dropped 1 ENOSPC', 'recovered 2 ENOSPC']);
});

t.test('a line that was cut is not continued by another one', async (t) => {
  const { fd, events, output } = setUp();
  fd.answers.push(3, 'ENOSPC', 'ENOSPC');
  output.write('abcdef\n');
  output.write('gone\n');
  output.write('whole\n');
  t.equal(fd.text(), 'abc\nwhole\nlines were lost\n');
  t.same(events, ['dropped 1 ENOSPC', 'dropped 1 ENOSPC', 'recovered 2 ENOSPC']);
});

t.test('a reader that is slow gets every line, later; only what is over a megabyte is dropped', async (t) => {
  const { fd, events, output } = setUp();
  fd.answers.push(1, 'EAGAIN');
  output.write('one\n');
  output.write('two\n');
  t.equal(fd.text(), 'o');
  const long = `${'x'.repeat(600_000)}\n`;
  output.write(long);
  output.write(long);
  t.same(events, ['dropped 1 EAGAIN']);
  output.finish();
  t.equal(fd.text(), `one\ntwo\n${long}`);
  output.finish();
});

t.test('a reader that never reads holds up the end of the process for a moment only', async (t) => {
  const output = new LogDestination({ dropped: () => undefined, recovered: () => undefined }, () => {
    throw Object.assign(new Error('EAGAIN'), { code: 'EAGAIN' });
  });
  output.write('nobody reads this\n');
  output.finish();
  t.pass('returned');
});
