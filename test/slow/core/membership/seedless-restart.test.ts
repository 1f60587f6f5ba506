/** A node without seeds restarts as a separate cluster, and serves requests until the other members find it. */
import t from 'tap';
import type { HistoryOutcome, Position } from '../../../../src/core/message/message.js';
import { textOf } from '../../../sim/stages/history-stage.js';
import { contentOf, MapStage, mapRule, setOf } from '../../../sim/stages/map-stage.js';

const RULES = [mapRule(), { channels: ['h*'], size: 100, ttlMs: 3_600_000 }];
const NUMBERS = Array.from({ length: 18 }, (_, i) => i);

for (const [restarted, others] of [
  [[0], [1, 2]],
  [[0], [1]],
  // These are two machines with two worker processes each.
  [
    [0, 1],
    [2, 3],
  ],
])
  for (const requests of ['reads', 'writes'])
    t.test(
      `Restart without seeds: ${requests} on ${restarted.length} nodes erase nothing that ${others.length} have kept`,
      async (t) => {
        const stage = new MapStage(
          {},
          { nodes: restarted.length + others.length, tuning: { profile: 'local' } },
        ).setRules(RULES);
        const { cluster } = stage.sim;
        const history = (i: number, since?: Position) =>
          stage.call<HistoryOutcome>(0, (mesh, done) =>
            mesh.history.read(`h${i}`, { limit: 10, since }, done),
          ) as HistoryOutcome & { ok: true };
        for (const i of NUMBERS) stage.publishTexts(0, `h${i}`, 'kept').write(0, setOf('kept', '1'), `m${i}`);
        const positions = NUMBERS.map((i) => history(i).position);
        for (const index of restarted) cluster.crash(stage.site(index), false);
        stage.run(10_000).partition(restarted, others);
        for (const index of restarted) cluster.start(stage.site(index), index === 0 ? [] : [stage.site(0)]);
        stage.run(1000).setRules(RULES);

        const followers = NUMBERS.map((i) => {
          const follower = stage.follower(0);
          stage.follow(0, follower, {}, `m${i}`);
          history(i);
          if (requests === 'writes')
            for (const text of ['a', 'b', 'c'])
              stage.publishTexts(0, `h${i}`, text).write(0, setOf(text, '2'), `m${i}`);
          return follower;
        });
        stage.heal().run(60_000).ready();

        const found = NUMBERS.map((i) => ({
          map: contentOf(stage.read(0, {}, `m${i}`)),
          messages: history(i).messages.map(textOf),
          recovered: history(i, positions[i]).recovered,
          hadGap: followers[i].gaps > 0,
        }));
        const expected = { map: { kept: '1' }, messages: ['kept'], recovered: requests === 'reads', hadGap: true };
        t.strictSame(
          found,
          NUMBERS.map(() => expected),
        );
      },
    );
