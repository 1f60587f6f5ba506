/**
 * Forms, activates and settles rosters. The member with the lowest node ID does this: it polls the state of all
 * members and acts on what it sees, so a lost request or a change of coordinator needs no special handling.
 */

import type { CoreContext } from '../../context.js';
import { DURABLE } from '../../features.js';
import { JsonRequest } from '../../peers/json-requests.js';
import type { PeerTable } from '../../peers/peer-table.js';
import type { PeerRpc } from '../../peers/rpc.js';
import type { View } from '../../peers/view.js';
import { type Disk, lastTerm, missingDisks, type RosterLog } from './roster.js';
import { type NodeState, obstacleOf, type RosterPlanner } from './roster-plan.js';
import type { RosterObstacle } from './status.js';
import type { TermDefinition } from './term.js';

export interface Proposal extends TermDefinition {
  /** The version of the receiver's state on which the proposal is based. */
  readonly version: number;
}

/** The coordinator's conclusion from a poll. */
export interface RosterUpdate {
  /** The number of the roster that all participants have synced, or 0. */
  readonly term: number;
  /** The least advanced transfer among the participants. `complete` settles the roster. */
  readonly transfer: NodeState['transfer'];
  readonly obstacle: RosterObstacle | null;
  readonly missing: readonly Disk[];
  /** The IDs of the nodes that are full. */
  readonly full: readonly string[];
  /** The IDs of the disks that must discard their contents. */
  readonly discard: readonly string[];
}

/** The local node as the coordinator sees it. */
export interface RosterParticipant {
  /** Responds with the node's state once that state is on disk. */
  describe(respond: (state: NodeState) => void): void;
  /** Responds with true once the roster is on disk, or with false if the proposal is outdated. */
  accept(proposal: Proposal, respond: (isAccepted: boolean) => void): void;
  update(update: RosterUpdate): void;
}

/** The poll interval after a failed step, while the roster is not settled, and while it is. Changes also cause a poll. */
const RETRY_MS = 100;
const UNSETTLED_MS = 1000;
const SETTLED_MS = 5000;
/** Nodes are reported as unreachable when polls have failed for this long. */
const UNREACHABLE_MS = 5000;

const NO_UPDATE: RosterUpdate = { term: 0, transfer: 'running', obstacle: null, missing: [], full: [], discard: [] };

type Addressed<Body> = { readonly digest: string; readonly body: Body };

export class RosterCoordinator {
  private readonly describe: JsonRequest<Addressed<null>, NodeState | null>;
  private readonly propose: JsonRequest<Addressed<Proposal>, boolean | null>;
  private readonly update: JsonRequest<Addressed<RosterUpdate>, null>;
  private readonly notify: JsonRequest<Addressed<null>, null>;
  /** The view of the running poll, or null. */
  private polling: View | null = null;
  private isPollRequested = false;
  private cancelTimer = (): void => {};
  private failingSince: number | null = null;
  private lastProposed = 0;
  private isStopped = false;

  constructor(
    private readonly context: CoreContext,
    rpc: PeerRpc,
    private readonly peers: PeerTable,
    readonly planner: RosterPlanner,
    self: RosterParticipant,
  ) {
    // A node answers only requests that were made for its own view.
    const request = <Body, Response>(
      name: string,
      handle: (body: Body, respond: (response: Response | null) => void) => void,
    ) =>
      new JsonRequest<Addressed<Body>, Response | null>(rpc, peers, DURABLE, name, ({ digest, body }, respond) =>
        digest === peers.digest && !this.isStopped ? handle(body, respond) : respond(null),
      );
    this.describe = request('describe', (_, respond) => self.describe(respond));
    this.propose = request('propose', (proposal, respond) => self.accept(proposal, respond));
    this.update = request<RosterUpdate, null>('update', (update, respond) => {
      self.update(update);
      respond(null);
    });
    this.notify = request<null, null>('notify', (_, respond) => {
      this.requestPoll();
      respond(null);
    });
  }

  /** Asks the coordinator for a poll, because this node's state has changed. */
  stateChanged(): void {
    const { digest, members } = this.peers.view;
    if (members.length > 0) this.notify.send(members[0].nodeId, { digest, body: null }, () => {});
  }

  stop(): void {
    this.isStopped = true;
    this.cancelTimer();
  }

  private requestPoll(): void {
    this.isPollRequested = true;
    // A poll of an earlier view is abandoned, because it may be waiting for a node that is gone.
    if (this.polling !== this.peers.view) this.pollAfter(0);
  }

  private pollAfter(ms: number): void {
    this.polling = null;
    this.cancelTimer();
    this.cancelTimer = this.context.clock.after(this.isPollRequested ? 0 : ms, () => this.poll());
  }

  private poll(): void {
    const { view } = this.peers;
    const nodeIds = view.members.map(({ nodeId }) => nodeId);
    this.isPollRequested = false;
    if (this.isStopped || nodeIds[0] !== this.context.selfId) return;
    this.polling = view;
    this.sendToAll(
      this.describe,
      nodeIds,
      () => null,
      (responses) => {
        const silent = nodeIds.filter((_, i) => responses[i] === null);
        const states = responses.filter((state): state is NodeState => state !== null && state.role !== 'joining');
        if (silent.length > 0) return this.retry(silent, states);
        this.failingSince = null;
        if (states.length === 0) this.pollAfter(UNSETTLED_MS);
        else this.decide(states);
      },
    );
  }

  private retry(silent: readonly string[], states: readonly NodeState[]): void {
    const now = this.context.clock.now();
    this.failingSince ??= now;
    if (now - this.failingSince < UNREACHABLE_MS) return this.pollAfter(RETRY_MS);
    this.conclude(states, { obstacle: obstacleOf('unreachable', silent) }, UNSETTLED_MS);
  }

  private decide(states: readonly NodeState[]): void {
    const { term } = states[0];
    if (term !== 0 && states.every((state) => state.term === term)) {
      const transfer =
        (['running', 'blocked'] as const).find((stage) => states.some((state) => state.transfer === stage)) ??
        'complete';
      return this.conclude(states, { term, transfer }, transfer === 'complete' ? SETTLED_MS : UNSETTLED_MS);
    }
    const number = Math.max(this.lastProposed, ...states.map(({ rosters }) => lastTerm(rosters))) + 1;
    const plan = this.planner.plan(states, number);
    if (plan.kind === 'form') return this.form(states, plan.log);
    if (plan.kind === 'discard') return this.conclude(states, { discard: plan.diskIds }, RETRY_MS);
    this.conclude(states, { obstacle: plan.obstacle, missing: missingDisks(plan.log, states) }, UNSETTLED_MS);
  }

  /** Rule D2: the roster is activated only after all participants have synced it. */
  private form(states: readonly NodeState[], log: RosterLog): void {
    const term = lastTerm(log);
    this.lastProposed = term;
    const participants = states.map(({ nodeId, diskId }) => ({ nodeId, diskId }));
    const ruleSets = [...new Map(states.map(({ rules }) => [JSON.stringify(rules), rules])).values()];
    const proposalFor = (i: number): Proposal => ({ log, participants, ruleSets, version: states[i].version });
    this.sendToAll(
      this.propose,
      states.map(({ nodeId }) => nodeId),
      proposalFor,
      (responses) => {
        if (responses.every(Boolean)) this.conclude(states, { term }, UNSETTLED_MS);
        else this.pollAfter(RETRY_MS);
      },
    );
  }

  private conclude(states: readonly NodeState[], fields: Partial<RosterUpdate>, nextPollMs: number): void {
    const { digest, members } = this.polling!;
    const full = states.filter(({ isFull }) => isFull).map(({ nodeId }) => nodeId);
    this.pollAfter(nextPollMs);
    for (const { nodeId } of members)
      this.update.send(nodeId, { digest, body: { ...NO_UPDATE, full, ...fields } }, () => {});
  }

  /** Sends a request to each of the nodes. `done` receives the responses in order, unless the poll has been abandoned. */
  private sendToAll<Body, Response>(
    request: JsonRequest<Addressed<Body>, Response | null>,
    nodeIds: readonly string[],
    bodyFor: (index: number) => Body,
    done: (responses: (Response | null)[]) => void,
  ): void {
    const view = this.polling!;
    const { digest } = view;
    const responses: (Response | null)[] = [];
    let remaining = nodeIds.length;
    for (const [i, nodeId] of nodeIds.entries())
      request.send(nodeId, { digest, body: bodyFor(i) }, (response) => {
        responses[i] = response;
        if (--remaining === 0 && this.polling === view && this.peers.view === view) done(responses);
      });
  }
}
