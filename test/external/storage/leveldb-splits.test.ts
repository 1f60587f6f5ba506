/**
 * A split is a pair of neighboring tables that hold versions of the same key, which is `k` in these tests. Each test also
 * runs npm's binary, to show that its scenario triggers the bug.
 */
import { cpSync } from 'node:fs';
import t, { type Test } from 'tap';
import { temporaryDirectory } from '../../support/directories.js';
import { childRunner, PATCHED, PREBUILT, skip } from './builds.js';
import type { Outcome, Step } from './split-process.js';

const run: (env: NodeJS.ProcessEnv, directory: string, ...steps: Step[]) => Outcome = childRunner('split-process');

const UNDER_BOTH_HALVES: Step[] = ['tableUnderFirstHalf', 'tableUnderSecondHalf'];
const CHANGES = [
  { record: 'a deleted record', change: 'deleteRecord', value: null },
  { record: 'a changed record', change: 'changeRecord', value: 'new' },
] as const;

/** Prepares a database with npm's binary, and then runs the last step with each build on a separate copy. */
function compare(t: Test, preparation: Step[], step: Step) {
  const [original, copy] = [temporaryDirectory(t), temporaryDirectory(t)];
  const before = run(PREBUILT, original, ...preparation);
  cpSync(original, copy, { recursive: true });
  return { before, prebuilt: run(PREBUILT, original, step), patched: run(PATCHED, copy, step) };
}

for (const { record, change, value } of CHANGES) {
  t.test(`Patched LevelDB: a full table does not end between the versions of ${record}`, { skip }, async (t) => {
    const [prebuilt, patched] = [temporaryDirectory(t), temporaryDirectory(t)];
    t.match(run(PREBUILT, prebuilt, ...UNDER_BOTH_HALVES, change), { value, level1: ['c-k', 'k-z'] });
    t.equal(run(PREBUILT, prebuilt, 'compactFirstHalf').value, 'old');

    t.strictSame(run(PATCHED, patched, ...UNDER_BOTH_HALVES, change).level1, ['c-k', 'z-z']);
    t.equal(run(PREBUILT, patched, 'compactFirstHalf').value, value, "the tables are also safe for npm's binary");
  });

  for (const [kind, step] of [
    ['a manual', 'compactFirstHalf'],
    ['an automatic', 'overfillLevel1'],
  ] as const)
    t.test(`Patched LevelDB: ${kind} compaction takes both halves of ${record}`, { skip }, async (t) => {
      const { prebuilt, patched } = compare(t, [...UNDER_BOTH_HALVES, change], step);
      t.equal(prebuilt.value, 'old');
      t.equal(patched.value, value);
    });

  t.test(`Patched LevelDB: a trivial move does not separate the halves of ${record}`, { skip }, async (t) => {
    const { prebuilt, patched } = compare(t, ['tableUnderSecondHalf', change], 'overfillLevel1');
    t.strictSame([prebuilt.value, prebuilt.moved], ['old', 1]);
    t.strictSame([patched.value, patched.moved], [value, 0]);
  });

  t.test(`Patched LevelDB: an expanded upper input does not take one half of ${record}`, { skip }, async (t) => {
    const preparation: Step[] = [...UNDER_BOTH_HALVES, 'tableBeforeSplit', change];
    const { prebuilt, patched } = compare(t, preparation, 'compactTableBeforeSplit');
    t.strictSame([prebuilt.value, prebuilt.level1], ['old', ['k-z']]);
    t.strictSame([patched.value, patched.level1], [value, ['c-k', 'k-z']]);
  });
}

// The overlap can reach its limit between two versions only if a table of the level below ends with a version between
// them. The preparation therefore lets npm's binary move the second of three versions below the first.
t.test(
  'Patched LevelDB: overlap with the level below does not end a table between two versions',
  { skip },
  async (t) => {
    const preparation: Step[] = [
      'largeTableUnderFirstHalf',
      'tableUnderSecondHalf',
      'changeRecord',
      'compactFirstHalf',
    ];
    const { prebuilt, patched } = compare(t, preparation, 'changeAboveLargeTables');
    t.strictSame(prebuilt.level1, ['a-k', 'k-z']);
    t.strictSame(patched.level1, ['a-k', 'z-z']);
  },
);

t.test(
  'Patched LevelDB: the lower input does not drop a deletion marker without the older version',
  { skip },
  async (t) => {
    const { prebuilt, patched } = compare(t, [...UNDER_BOTH_HALVES, 'deleteRecord'], 'mergeIntoFirstHalf');
    t.equal(prebuilt.value, 'old');
    t.equal(patched.value, null);
  },
);

t.test(
  'Patched LevelDB: an expanded lower input does not trade the second half for another table',
  { skip },
  async (t) => {
    const preparation: Step[] = [...UNDER_BOTH_HALVES, 'tableBeforeSplit', 'deleteRecord'];
    const { prebuilt, patched } = compare(t, preparation, 'mergeIntoFirstHalfWithNeighbor');
    t.equal(prebuilt.value, 'old');
    t.equal(patched.value, null);
  },
);

for (const [input, step] of [
  ['upper', 'compactFirstHalf'],
  ['lower', 'mergeIntoFirstHalf'],
] as const)
  t.test(`Patched LevelDB: the ${input} input takes all three tables of a key`, { skip }, async (t) => {
    const { before, prebuilt, patched } = compare(t, [...UNDER_BOTH_HALVES, 'changeAndDeleteRecord'], step);
    t.strictSame(before.level1, ['c-k', 'k-k', 'k-z']);
    t.not(prebuilt.value, null);
    t.equal(patched.value, null);
  });
