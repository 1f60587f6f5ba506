/** A node of the baseline can neither list retained data nor enforce a revocation by claim, and that is never silent. */
import t from 'tap';
import { erase } from '../../../src/cli/remote/erase.js';
import { revoke } from '../../../src/cli/remote/revocation-commands.js';
import { accepts, TOKEN_SECRET } from '../../node/tokens.js';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { MAIN } from '../../support/program.js';
import { until } from '../../support/until.js';
import { baselineMissing, buildBaseline } from './baseline.js';

t.test('Upgrade: offboarding names the older nodes, and survives a rollback', { skip: baselineMissing }, async (t) => {
  const baseline = buildBaseline();
  const cluster = new DurableCluster(t, [`clients.token.hmacSecret=${TOKEN_SECRET}`, 'clients.subscribe=[news]']);
  const [current, older] = await cluster.add(2);
  older.program = baseline;
  await cluster.start();
  const ignore = () => {};
  const on = ({ addresses }) => ({ api: addresses.api, dryRun: true, claim: 'org=acme' });

  await t.rejects(erase(on(current), ['acme:'], ignore, ignore), /incomplete: node-2 runs an older release/);
  await t.rejects(erase(on(older), ['acme:'], ignore, ignore), /invalid_argument.*withRetained/);
  await t.rejects(revoke(on(older), undefined, ignore), /claim/);
  const printed = [];
  await t.rejects(
    revoke(on(current), undefined, (text) => printed.push(text)),
    /not confirmed by node-2/,
  );
  t.match(printed, [/warning: the nodes of an older release \(node-2\) accept the tokens/]);
  t.notOk(await accepts(current, 'ann', { org: 'acme' }));

  /** Stops both nodes, and starts the second one alone, so that it has only its own file. */
  const restartAlone = async (program: string) => {
    await Promise.all(cluster.nodes.map((node) => node.end('SIGTERM')));
    older.program = program;
    await cluster.start([older]);
  };
  await restartAlone(MAIN);
  t.notOk(await accepts(older, 'ann', { org: 'acme' }), 'the baseline has saved the revocation');
  await restartAlone(baseline);
  t.ok(await accepts(older, 'bob', { org: 'globex' }), 'the baseline starts with the file');
  await cluster.start([current]);
  await until(() => current.logged('accept the tokens that are revoked by claim').length > 0);
});
