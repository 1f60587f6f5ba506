import t from 'tap';
import type { GrpcTransport } from '../../../src/peer-transport/transport.js';
import { freeAddress, startLinks, until, waking } from '../../peer-transport/world.js';
import { linksConformance, type Side } from './suite.js';

linksConformance(t, 'gRPC', async () => {
  const started: GrpcTransport[] = [];
  return {
    async node(name) {
      const { links } = await startLinks(name);
      started.push(links);
      return { links, address: links.address(), attach: (events) => links.attach(waking(events)) };
    },
    kill: (side: Side) => (side.links as GrpcTransport).cut(),
    nobody: freeAddress,
    until,
    async end() {
      for (const links of started) await links.closeAll();
    },
  };
});
