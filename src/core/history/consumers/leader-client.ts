/** Sends consumer requests to the leader of their channel, and repeats them until it responds or they time out. */

import type { CoreContext } from '../../context.js';
import { CONSUMERS } from '../../features.js';
import { READ_ERRORS } from '../../message.js';
import type { DurableGroup } from '../durable/durable-group.js';
import type { GroupOwner } from '../leader/group.js';
import { decodeOutcome, encodeOutcome } from './outcome-codec.js';
import {
  type ConsumerId,
  describe,
  type Failure,
  failure,
  type Operation,
  type Outcome,
  type Request,
  type Respond,
} from './protocol.js';
import { Stamps } from './repeats.js';

const REQUEST = `${CONSUMERS}.request`;
const RETRY_MS = 50;
const TIMEOUT_CHECK_MS = 250;
/** The maximum number of requests, including waiting pulls, that one node has open. Clients may use half of them. */
const MAX_REQUESTS = 65_536;

/** The requests that must not take effect twice. */
const STAMPED: readonly Operation[] = ['open', 'release', 'extend', 'reset'];

const encoder = new TextEncoder();
const decoder = new TextDecoder();

interface Call {
  readonly id: ConsumerId;
  readonly requestFor: (attempt: number) => Request;
  attempts: number;
  readonly deadline: number;
  readonly done: (outcome: Outcome) => void;
}

export class LeaderClient {
  /** The open calls, in the order of their deadlines. */
  private readonly calls = new Set<Call>();
  private readonly stamps: Stamps;
  private isTimerRunning = false;
  private isStopped = false;

  constructor(
    private readonly context: CoreContext,
    private readonly owner: GroupOwner,
    private readonly durable: DurableGroup,
    private readonly serve: (request: Request, respond: Respond) => void,
  ) {
    this.stamps = new Stamps(context.boot);
    owner.host.rpc.handle(REQUEST, (body, reply) =>
      serve(JSON.parse(decoder.decode(body)), (outcome) => reply(true, encodeOutcome(outcome))),
    );
  }

  /** Calls `done` once, possibly before it returns. */
  send<Op extends Operation>(request: Request<Op>, done: (outcome: Outcome<Op>) => void): void {
    const { id, op } = request;
    if (!STAMPED.includes(op)) return this.sendAttempts(id, () => request, done);
    const { stamp, end } = this.stamps.begin(id);
    this.sendAttempts<Op>(
      id,
      () => ({ ...request, stamp: stamp() }),
      (outcome) => {
        end();
        // A leader before 0.6.0 does not list the refused messages.
        done('leased' in outcome ? Object.assign({ refused: [] }, outcome) : outcome);
      },
    );
  }

  /** Like `send`, for a request that differs in each attempt. */
  sendAttempts<Op extends Operation>(
    id: ConsumerId,
    requestFor: (attempt: number) => Request<Op>,
    done: (outcome: Outcome<Op>) => void,
  ): void {
    const { clock, tuning } = this.context;
    if (this.isStopped) return done(failure('unavailable', READ_ERRORS.not_ready));
    const limit = id.user === '' ? MAX_REQUESTS : MAX_REQUESTS / 2;
    if (this.calls.size >= limit) return done(failure('unavailable', `this node has ${limit} open consumer requests`));
    const call = {
      id,
      requestFor,
      attempts: 0,
      deadline: clock.now() + tuning.subscribeTimeoutMs,
      done,
    } as unknown as Call;
    this.calls.add(call);
    if (!this.isTimerRunning) this.checkTimeouts();
    this.attempt(call);
  }

  /** Returns why the cluster cannot have consumers now, or null. */
  versionProblem(): Failure | null {
    const { host } = this.owner;
    const outdated = host.peers.lacking(CONSUMERS).map(({ nodeId }) => nodeId);
    if (outdated.length === 0 && host.supports(CONSUMERS) && this.durable.cluster.view.isIncremental) return null;
    const nodes = outdated.join(', ') || 'the older nodes';
    return failure('unavailable', `consumers require lumesh 0.5.0 or later on all nodes; upgrade ${nodes}`);
  }

  private refusal(channel: string): Failure | null {
    const outdated = this.versionProblem();
    if (outdated !== null) return outdated;
    const refusal = this.durable.refusal(channel);
    return refusal?.reason === 'not_ready' ? failure('unavailable', refusal.text) : null;
  }

  private attempt(call: Call): void {
    if (!this.calls.has(call)) return;
    const { channel } = call.id;
    const { peers, rpc } = this.owner.host;
    const refusal = this.refusal(channel);
    const isDurable = this.owner.policies.of(channel)?.durable;
    if (refusal !== null) return this.end(call, isDurable ? refusal : notDurable(channel));
    const request = call.requestFor(call.attempts++);
    // A consumer outlives the durable rule of its channel, and must remain deletable.
    const isDeletable = request.op === 'delete' && this.durable.replicasOf(channel).length > 0;
    if (!isDeletable && !isDurable) return this.end(call, notDurable(channel));
    const respond: Respond = (outcome) => {
      if (outcome === null) this.context.clock.after(RETRY_MS, () => this.attempt(call));
      else this.end(call, outcome);
    };
    const [leaderId] = this.durable.replicasOf(channel);
    if (leaderId === this.context.selfId) return this.serve(request, respond);
    const peer = leaderId === undefined ? undefined : peers.find(leaderId);
    if (!peer?.supports(CONSUMERS)) return respond(null);
    rpc.request(peer, REQUEST, encoder.encode(JSON.stringify(request)), (response) =>
      respond(response.ok ? decodeOutcome(channel, response.body) : null),
    );
  }

  private end(call: Call, outcome: Outcome): void {
    if (this.calls.delete(call)) call.done(outcome);
  }

  private checkTimeouts(): void {
    const { clock } = this.context;
    this.isTimerRunning = true;
    clock.after(TIMEOUT_CHECK_MS, () => {
      for (const call of this.calls) {
        if (call.deadline > clock.now()) return this.checkTimeouts();
        this.end(call, failure('unavailable', `cannot reach ${describe(call.id)}: ${READ_ERRORS.unavailable}`));
      }
      this.isTimerRunning = false;
    });
  }

  stop(): void {
    this.isStopped = true;
    for (const call of [...this.calls]) this.end(call, failure('unavailable', READ_ERRORS.not_ready));
  }
}

export const notDurable = (channel: string): Failure =>
  failure(
    'invalid',
    `consumers require a durable channel, but ${channel} is not durable; add it to a history rule with durable: true`,
  );
