/** Repeats the comparison of the interfaces' results through a gateway. */
import { enableGateways } from '../../../conformance/topology.js';

enableGateways();
await import('./results.test.js');
