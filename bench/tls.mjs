/** Claim M: as B, with TLS between clients and servers, so that each delivery is encrypted by itself. */
import { fileURLToPath } from 'node:url';
import { beside } from './lib/beside.mjs';
import { fanOut } from './lib/scenarios.mjs';

const file = (name) => fileURLToPath(new URL(`../test/peer-transport/tls/${name}`, import.meta.url));
const tls = { cert: file('node-a.crt'), key: file('node-a.key') };

console.log('M: two nodes, publisher on 1, 500 subscribers on 2 over TLS, 64 bytes, 512 messages under way');
await beside(
  (start) => fanOut(() => start(2, { tls }), { node: 1 }),
  [
    {
      claim: 'M: fan-out across two nodes to 500 subscribers over TLS',
      key: 'deliveries/CPU s',
      unit: 'deliveries per CPU second',
    },
  ],
);
process.exit();
