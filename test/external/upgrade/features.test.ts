import { execFileSync } from 'node:child_process';
import t from 'tap';
import { FEATURES_BY_RELEASE } from '../../../src/core/features.js';
import { baselineMissing, CHECKOUT, COMMITS, RELEASES } from './baseline.js';

/** Returns the feature names in the source of a release. */
function featuresOf(release) {
  const source = execFileSync('git', ['-C', CHECKOUT, 'show', `${COMMITS[release]}:src/core/features.ts`]).toString();
  return source.match(/(?<=')[a-z-]+(?='[,;\]])/g).sort();
}

t.test('Features: each one is listed under the release that introduced it', { skip: baselineMissing }, async (t) => {
  const listed = [];
  // Release 0.1.0 has no features.
  for (const release of RELEASES.slice(1)) {
    listed.push(...(FEATURES_BY_RELEASE[release] ?? []));
    t.strictSame(listed.toSorted(), featuresOf(release), release);
  }
});
