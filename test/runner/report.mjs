/** Formats the results of test files. The text is the same on a terminal and in a pipe. */

const indent = (text) => text.replace(/^(?=.)/gm, '    ');

export function totalsOf(results) {
  const sum = (count) => results.reduce((total, result) => total + count(result), 0);
  return {
    passed: sum(({ passed }) => passed),
    failed: sum(({ failures }) => failures.length),
    skipped: sum(({ skips }) => skips.length),
  };
}

/** Returns one line for a file that has ended, and one more for each of its failures and long tests. */
export function formatProgress(result, finishedFiles, allFiles) {
  const { file, failures, longTests, seconds } = result;
  const counts = Object.entries(totalsOf([result])).filter(([, count]) => count > 0);
  const facts = [...counts.map(([name, count]) => `${count} ${name}`), `${seconds.toFixed(1)} s`];
  const position = `${String(finishedFiles).padStart(String(allFiles).length)}/${allFiles}`;
  const line = `[${position}] ${failures.length > 0 ? 'FAIL' : 'ok  '} ${file} (${facts.join(', ')})`;
  const long = longTests.map((test) => indent(`passed after ${Math.round(test.seconds)} s: ${test.name}`));
  return [line, ...failures.map(({ name }) => indent(name)), ...long].join('\n');
}

/** Returns the end of the output: the skips, each failure with the command that repeats it, and the totals. */
export function formatSummary(results, { passed, failed } = totalsOf(results)) {
  const skips = results.flatMap(({ file, skips }) =>
    skips.map(({ name, reason }) => indent(`${file}: ${name}${reason && ` (${reason})`}`)),
  );
  const failures = results.flatMap(({ file, failures }) =>
    failures.map(({ name, details, command }) => `FAILED ${file}: ${name}\n${indent(details)}\n  Repeat: ${command}`),
  );
  const skipped = skips.length > 0 ? [[`${skips.length} skipped:`, ...skips].join('\n')] : [];
  return `\n${[...skipped, ...failures, `${passed} passed, ${failed} failed`].join('\n\n')}`;
}
