/** Runs the scenarios of the backend clients with the TypeScript client on Node.js. */
import t from 'tap';
import { JAVASCRIPT_DRIVER } from '../../clients/driver.js';
import { overSocket, runScenarios } from '../../clients/scenarios.js';
import { checkScriptExits } from '../../clients/sockets.js';
import { NODE } from '../../support/program.js';

const runtime = { name: 'Node.js', command: [NODE, JAVASCRIPT_DRIVER] };

t.test('lumesh-client', (t) => runScenarios(t, [runtime, overSocket(runtime)]));

t.test('lumesh-client with ws://: a script ends although its node is frozen', (t) =>
  checkScriptExits(t, [NODE], { freezesNode: true }),
);
