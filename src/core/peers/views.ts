/** The present view: made anew from the members' records when those have changed, and compared with the one before. */
import type { MemberRecord } from '../frames/index.js';
import type { Membership } from '../membership/membership.js';
import type { Log } from '../ports.js';
import type { RingShape } from './ring.js';
import { compareViews, View, type ViewChange } from './view.js';

export interface ViewSettings {
  readonly ring: RingShape;
  /** False leaves the rule `gen-in-digest` out, for the simulator. */
  readonly genInDigest?: boolean;
}

export class ViewTracker {
  /** The view, its digest and its ring change together, at the moment of `changed`. */
  now: View;

  constructor(
    private readonly membership: Pick<Membership, 'self' | 'live' | 'member' | 'whyGone'>,
    private readonly settings: ViewSettings,
    private readonly log: Pick<Log, 'info' | 'warn'>,
    /** The view is another one now. */
    private readonly changed: (change: ViewChange) => void,
  ) {
    this.now = this.make();
  }

  private make(): View {
    return new View(this.membership.live(), this.settings.ring, this.settings.genInDigest);
  }

  /** Records have changed in this turn. `returned`: names that came back from the dead in it, as the same process. */
  follow(returned: ReadonlySet<string>): void {
    const view = this.make();
    const { nodeId } = this.membership.self();
    const change = compareViews(this.now, view, nodeId, (name) => this.membership.member(name), returned);
    if (change === null) return;
    this.now = view;
    for (const { member, how } of change.gone) this.tell(member, how);
    const replaced = new Set(change.gone.map(({ member }) => member.nodeId));
    for (const { nodeId: member, address } of change.joined)
      if (!replaced.has(member)) this.log.info('member joined', { event: 'joined', member, address });
    this.changed(change);
  }

  /** A death is for somebody to look at, a goodbye is not, and the same process under a new generation is no news at all. */
  private tell({ nodeId: member, address, boot }: MemberRecord, how: ViewChange['gone'][number]['how']): void {
    if (how === 'replaced') {
      if (this.membership.member(member)?.boot !== boot)
        this.log.info('member replaced', { event: how, member, address });
      return;
    }
    const fields = { event: how, member, address, why: this.membership.whyGone(member) };
    if (how === 'dead') this.log.warn('member dead', fields);
    else this.log.info('member left', fields);
  }
}
