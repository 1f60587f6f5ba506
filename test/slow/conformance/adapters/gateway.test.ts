/** Repeats the conformance tests of the protocols through a gateway. */
import { enableGateways } from '../../../conformance/topology.js';

enableGateways();
await import('../../../conformance/adapters/adapters.test.js');
