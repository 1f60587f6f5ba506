/** A selection that includes every proxy, client and event. `npm run soak -- failover` runs all combinations. */
import t from 'tap';
import { runMatrix } from './isolate.js';

const steps = ['kill:Caddy', 'lost:Traefik', 'cut-off:HAProxy', 'streams', 'restart:nginx,HAProxy'];

// The manual's drain of 20 seconds would make the rolling restart almost a minute longer.
runMatrix(t, 'Failover: the documented proxies, clients and alerts keep the guarantees', steps, { DRAIN_SECONDS: '3' });
