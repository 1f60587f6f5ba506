/** Repeats the tests of the guarantees through a gateway. */
import { enableGateways } from '../../../conformance/topology.js';

enableGateways();
await import('./guarantees.test.js');
