/**
 * A mesh that applies the limits of channel groups and reports its unfinished operations to admission control, whichever
 * protocol or script has started them.
 */
import { isInternalChannel } from '../../core/channels/internal-names.js';
import type { MeshComponents } from '../../core/mesh/components.js';
import { Mesh } from '../../core/mesh/mesh.js';
import { MeshHistory } from '../../core/mesh/mesh-history.js';
import { MeshMaps } from '../../core/mesh/mesh-maps.js';
import { MeshSubscriptions } from '../../core/mesh/mesh-subscriptions.js';
import { type Publish, publish } from '../../core/mesh/publish.js';
import type { MeshOptions } from '../../core/mesh-options.js';
import type { MapFailure, MapWriteOutcome } from '../../core/message/map.js';
import { refusedResult } from '../../core/message/outcome.js';
import type { PublishRefusal } from '../../core/message/publish-refusal.js';
import { MAX_RECORDED_CHANNELS } from '../../core/monitoring/publish-observer.js';
import { NO_BODY, type PeerRequest } from '../../core/peers/request.js';
import type { Ports, PublishBacklog } from '../../core/ports.js';
import type { Admission } from '../../flow-control/admission.js';
import type { AdmissionQueue } from '../../flow-control/admission-queue.js';
import type { ChannelUsage } from '../monitoring/usage/channel-usage.js';
import { GroupLimit } from './group-limit.js';

/** Counts one operation toward the limit of its channel's group, and returns null or the refusal. */
type Admit = (channel: string) => PublishRefusal | null;

export class MeteredMesh extends Mesh {
  override readonly publish: Publish;
  override readonly subscriptions: MeshSubscriptions;
  override readonly history: MeshHistory;
  override readonly maps: MeshMaps;
  /** For the node's own work, such as running deadlines, which no group's limit may delay. */
  readonly unlimitedMaps: MeshMaps;
  readonly groupLimit: GroupLimit;
  /** Applies the limit to a read, and counts the read as usage. Callers of `streams` call it themselves, except for live reads. */
  readonly admitRead: Admit;
  private readonly waitingLogins: PeerRequest<null, number>;

  constructor(
    options: MeshOptions,
    ports: Ports & { readonly usage: ChannelUsage },
    private readonly admission: Admission,
  ) {
    super(options, { ...ports, backlog: backlogOf(admission.routing) });
    this.groupLimit = new GroupLimit(ports);
    this.admitRead = (channel) => {
      const refusal = this.groupLimit.take(channel);
      if (refusal !== null) return refusal;
      ports.usage.read(channel);
      if (!isInternalChannel(channel)) this.parts.traffic.read(channel);
      return null;
    };
    const admitWrite: Admit = (channel) => {
      const refusal = this.groupLimit.take(channel);
      if (refusal !== null && isRecorded(this.parts, refusal))
        this.publishObserver?.refused({ channels: [channel], reason: refusal.reason, text: refusal.text });
      return refusal;
    };
    this.publish = meteredPublish(this.parts, admission.requests, this.groupLimit);
    this.subscriptions = new MeteredSubscriptions(this.parts, admission.logins);
    this.history = new MeteredHistory(this.parts, admission.requests, this.admitRead);
    this.maps = new LimitedMaps(this.parts, admission.requests, this.admitRead, admitWrite);
    this.unlimitedMaps = new MeteredMaps(this.parts, admission.requests);
    const type = { op: 'login-queue.length', request: NO_BODY };
    this.waitingLogins = this.cluster.defineRequest<null, number>(type, (_, respond) =>
      respond(admission.logins.queue.waiting),
    );
  }

  /** Reports the length of the longest login queue among the nodes that respond. */
  countWaitingLogins(done: (logins: number) => void): void {
    this.waitingLogins.sendToAll(null, (counts) => done(Math.max(...[...counts.values()].map((count) => count ?? 0))));
  }

  override get streams(): Mesh['streams'] {
    const { streams } = this.parts.needHistory();
    return {
      read: (name, from, done) => streams.read(name, from, done),
      write: (name, write, data, done) =>
        streams.write(name, write, data, counted(this.admission.requests, name, done)),
    };
  }
}

/** A publish counts only until it is sent, so a recipient that returns no counts does not slow the publishers. */
export function backlogOf(routing: AdmissionQueue): PublishBacklog {
  return {
    add(channel, bytes) {
      const operation = routing.begin(channel, bytes);
      return (wasSkipped) => (wasSkipped ? routing.discard(operation) : routing.end(operation));
    },
  };
}

const refusedWrites = new WeakMap<PublishRefusal, number>();

/**
 * Returns true if a refused write gets its own record in the timeline. Only the first writes that share a refusal do,
 * and the rest get one record together. Recording a whole flood would be slow, and would overwrite other groups'
 * records.
 */
function isRecorded({ mesh }: MeshComponents, refusal: PublishRefusal): boolean {
  const earlier = refusedWrites.get(refusal) ?? 0;
  refusedWrites.set(refusal, earlier + 1);
  if (earlier === MAX_RECORDED_CHANNELS)
    mesh.publishObserver?.refused({ channels: [], reason: refusal.reason, text: refusal.text });
  return earlier < MAX_RECORDED_CHANNELS;
}

/** Counts the publishes that wait for a channel's history. The core reports the others to the backlog if they wait. */
function meteredPublish(parts: MeshComponents, requests: AdmissionQueue, groupLimit: GroupLimit): Publish {
  return (message, options, done = null) => {
    const { channel, data } = message;
    const limited = groupLimit.take(channel);
    if (limited !== null) {
      if (!isRecorded(parts, limited)) return limited;
      const kind = parts.ruleFor(channel) === null ? 'plain' : options?.skipHistory ? 'unstored' : 'stored';
      parts.mesh.publishObserver?.begin(message, kind, options?.isBulk)?.end(refusedResult(limited));
      return limited;
    }
    if (options?.skipHistory || parts.ruleFor(channel) === null) return publish(parts, message, options, done);
    const operation = requests.begin(channel, data.length);
    const refusal = publish(parts, message, options, counted(requests, channel, done, operation));
    if (refusal !== null) requests.discard(operation);
    return refusal;
  };
}

class MeteredSubscriptions extends MeshSubscriptions {
  constructor(
    parts: MeshComponents,
    private readonly logins: Admission['logins'],
  ) {
    super(parts);
  }

  override subscribe(...[subscriber, channel, done, options]: Parameters<MeshSubscriptions['subscribe']>): void {
    super.subscribe(subscriber, channel, this.logins.countSubscribe(subscriber, done), options);
  }
}

class MeteredHistory extends MeshHistory {
  constructor(
    parts: MeshComponents,
    private readonly requests: AdmissionQueue,
    private readonly admit: Admit,
  ) {
    super(parts);
  }

  override read(...[channel, query, done]: Parameters<MeshHistory['read']>): void {
    const refusal = this.admit(channel);
    if (refusal !== null) return done(unavailable(refusal));
    super.read(channel, query, counted(this.requests, channel, done));
  }
}

class MeteredMaps extends MeshMaps {
  constructor(
    parts: MeshComponents,
    private readonly requests: AdmissionQueue,
  ) {
    super(parts);
  }

  override read(...[channel, query, done]: Parameters<MeshMaps['read']>): void {
    super.read(channel, query, counted(this.requests, channel, done));
  }

  override write(...[channel, write, done]: Parameters<MeshMaps['write']>): void {
    const operation = this.requests.begin(channel, write.op === 'set' ? write.data.length : 0);
    super.write(channel, write, counted(this.requests, channel, done, operation));
  }
}

class LimitedMaps extends MeteredMaps {
  constructor(
    parts: MeshComponents,
    requests: AdmissionQueue,
    private readonly admitRead: Admit,
    private readonly admitWrite: Admit,
  ) {
    super(parts, requests);
  }

  override read(...[channel, query, done]: Parameters<MeshMaps['read']>): void {
    const refusal = this.admitRead(channel);
    if (refusal === null) super.read(channel, query, done);
    else done(unavailable(refusal));
  }

  override write(...args: Parameters<MeshMaps['write']>): void {
    const [channel, , done] = args;
    const refusal = this.admitWrite(channel);
    if (refusal === null) super.write(...args);
    else done(refusedWrite(refusal));
  }

  override writeAsClient(...args: Parameters<MeshMaps['writeAsClient']>): void {
    const [subscriber, user, channel, { op }, done] = args;
    const rule = this.ruleOf(channel);
    // Count only a permitted write, so that a client cannot use up the limit of a group to which it may not write.
    const isAllowed = rule !== null && this.clientDenial(subscriber, user, channel, rule, op) === null;
    const refusal = isAllowed ? this.admitWrite(channel) : null;
    if (refusal === null) super.writeAsClient(...args);
    else done(refusedWrite(refusal));
  }
}

const unavailable = ({ text, limited }: PublishRefusal): MapFailure & { readonly reason: 'unavailable' } => ({
  ok: false,
  reason: 'unavailable',
  problem: text,
  limited,
});

const refusedWrite = (refusal: PublishRefusal): MapWriteOutcome => ({ ...unavailable(refusal), kind: 'refused' });

/** Counts an operation until the returned function is called in place of `done`. */
function counted<Result>(
  queue: AdmissionQueue,
  channel: string,
  done: ((result: Result) => void) | null,
  operation = queue.begin(channel),
) {
  return (result: Result): void => {
    queue.end(operation);
    done?.(result);
  };
}
