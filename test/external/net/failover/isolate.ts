/** Starts matrix.check.ts in its own network, as a subtest. */
import type { Test } from 'tap';
import { packagePath } from '../../../../src/runtime/package-path.js';
import { missing } from '../../../support/missing.js';
import { NODE } from '../../../support/program.js';
import { withoutPrometheus } from '../../prometheus.js';
import { PROXIES } from '../manual.js';
import { ISOLATED, withoutNamespaces } from './network.js';
import { withoutGrpcTools } from './publishers.js';

/** Returns the reason why the matrix cannot run on this machine, or false. */
export function withoutMatrixTools(): string | false {
  const withoutProxy = Object.values(PROXIES)
    .map(([command, flag]) => missing(command, flag))
    .find(Boolean);
  return withoutNamespaces() || withoutProxy || withoutPrometheus || withoutGrpcTools();
}

export function runMatrix(t: Test, name: string, steps: readonly string[], env = {}): void {
  const skip = withoutMatrixTools();
  if (skip) return void t.pass(name, { skip });
  const program = packagePath('build/test/external/net/failover/matrix.check.js');
  // `unshare` ignores SIGINT and SIGTERM, so `setpriv` ends it together with this process.
  const args = ['--pdeathsig', 'KILL', 'unshare', ...ISOLATED, NODE, '--enable-source-maps', program, ...steps];
  // `--grep` selects this subtest as a whole.
  t.spawn('setpriv', args, { buffered: false, env: { ...process.env, TAP_GREP: '', ...env } }, name);
}
