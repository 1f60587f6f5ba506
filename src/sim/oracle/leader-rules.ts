/** Checks the safety rules that apply to the leader of a log in both replication protocols. */
import type { Leader } from '../../core/history/leader/leader.js';
import type { LeaderState } from '../../core/history/log/leader-state.js';
import type { AnyStream } from '../../core/history/log/stream.js';
import { before, override } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';

type Report = (invariant: string, text: string, channel: string) => void;

/** The private method that commits one entry. */
interface Committer {
  deliver(stream: AnyStream, state: LeaderState): void;
}

export function beforeCommit(leader: Leader, observe: (stream: AnyStream, offset: number) => void): void {
  before(leader as unknown as Committer, 'deliver', (stream, { committed }) => observe(stream, committed + 1));
}

export function checkLeader({ name, mesh }: SimNode, leader: Leader, report: Report): void {
  before(leader, 'remove', (stream, { committed }, upTo) => {
    // Unless the whole log is purged, the entry after `upTo` begins the snapshot.
    if (mesh.maps.ruleOf(stream.name) !== null && Math.min(upTo + 1, stream.lastOffset) > committed)
      report('rule M1', `${name} purges up to offset ${upTo}, but has committed only ${committed}`, stream.name);
  });
  override(leader, 'reportUnstored', (reportUnstored) => (stream, state, outcome, respond) => {
    reportUnstored(stream, state, outcome, (result) => {
      if (result.offset > state.committed)
        report('rule M2', `${name} responds with the uncommitted offset ${result.offset}`, stream.name);
      respond(result);
    });
  });
}
