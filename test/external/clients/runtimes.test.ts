/** Runs the scenarios of the backend clients with the TypeScript client on Bun and Deno, which install.sh installs. */
import t from 'tap';
import { JAVASCRIPT_DRIVER } from '../../clients/driver.js';
import { LONG_SCENARIOS, overSocket, runScenarios } from '../../clients/scenarios.js';
import { checkScriptExits } from '../../clients/sockets.js';
import { missing } from '../../support/missing.js';

const BUN = 'node_modules/.cache/runtimes/node_modules/.bin/bun';
const DENO = 'node_modules/.cache/runtimes/node_modules/deno/deno';

const RUNTIMES = [
  {
    name: 'Bun',
    command: [BUN, '--no-install', JAVASCRIPT_DRIVER],
    skip: missing(BUN, '--version'),
    except: LONG_SCENARIOS,
  },
  {
    name: 'Deno',
    command: [DENO, 'run', '--no-config', '--allow-net=127.0.0.1', JAVASCRIPT_DRIVER],
    skip: missing(DENO, '--version'),
    // Deno refuses the test certificate, because it is also an authority.
    except: new RegExp(`${LONG_SCENARIOS.source}|HTTPS`),
  },
];

t.test('lumesh-client', (t) => runScenarios(t, [...RUNTIMES, ...RUNTIMES.map(overSocket)]));

for (const { name, command, skip } of RUNTIMES)
  t.test(`lumesh-client with ws://: a script ends on ${name}`, { skip }, (t) =>
    // Deno cannot close a WebSocket without the node's answer.
    checkScriptExits(t, command.slice(0, -1), { freezesNode: name !== 'Deno' }),
  );
