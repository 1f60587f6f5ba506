/** The only full node stops and returns behind the same DNS name. Its gateways are not seeds, so they must find it. */
import t from 'tap';
import { Stage } from '../../sim/stages/stage.js';

for (const gateways of [[1], [1, 2]])
  for (const how of ['leaves', 'crashes', 'loses its host'] as const)
    for (const where of ['a new', 'the same'] as const) {
      if (how === 'loses its host' && where === 'the same') continue;
      t.test(
        `Seeds: ${gateways.length} gateways find a full node that ${how} and returns at ${where} address`,
        async (t) => {
          const stage = new Stage({ nodes: gateways.length + 1, roles: { gateways } });
          const { cluster } = stage.sim;
          let site = stage.site(0);
          cluster.world.names.override = () => ({ ok: true, addresses: [site.address] });
          stage.ready().run(2000);
          for (const index of gateways) stage.subscribed(index, 'news');

          if (how === 'leaves') stage.left(0);
          else cluster.crash(site, how === 'loses its host');
          stage.run(how === 'loses its host' ? 3000 : 8000);
          if (where === 'a new') site = cluster.addSite(site.nodeId);
          const { mesh } = cluster.start(site, [site]);
          stage.until('the full node is ready', () => mesh.phase === 'ready');
          t.match(stage.published(site.index, 'news'), { success: gateways.length }, 'its first publish reaches all');
        },
      );
    }

t.test(
  'Seeds: a moved full node without seeds keeps running while a gateway still suspects its predecessor',
  async (t) => {
    // The seed decides which of the two processes has the record that takes precedence.
    for (const seed of [1, 2, 3, 4]) {
      const stage = new Stage({ seed, nodes: 2, roles: { gateways: [1] } });
      const { cluster } = stage.sim;
      let site = stage.site(0);
      cluster.world.names.override = () => ({ ok: true, addresses: [site.address] });
      stage.ready().subscribed(1, 'news');
      cluster.crash(site, true);
      site = cluster.addSite(site.nodeId);
      cluster.start(site, []);
      t.match(stage.ready().published(site.index, 'news'), { success: 1 });
    }
  },
);
