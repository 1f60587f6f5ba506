/** Repeats the conformance tests of the interfaces through a gateway. */
import { enableGateways } from '../../../conformance/topology.js';

enableGateways();
await import('../../../conformance/interfaces/interfaces.test.js');
