/** Runs the scenarios of the backend clients with the TypeScript client on Node.js. */
import t from 'tap';
import { NODE } from '../program.js';
import { JAVASCRIPT_DRIVER } from './driver.js';
import { runScenarios } from './scenarios.js';

t.test('lumesh-client', (t) => runScenarios(t, [{ name: 'Node.js', command: [NODE, JAVASCRIPT_DRIVER] }]));
