/**
 * Implements the core's Links port over gRPC. It dials and accepts links, assigns their IDs, and reports their events
 * to the mesh. Each link consists of two HTTP/2 connections: a control lane and a data lane.
 */
import { isIPv6 } from 'node:net';
import type { Frame } from '../core/frames/index.js';
import { recordDrop } from '../core/monitoring/drop-reasons.js';
import type { Lane as LaneName, LinkEvents, LinkId, Links, Log, Meter } from '../core/ports.js';
import { ENDLESS } from '../core/ports.js';
import { prepareCodecs } from '../wire/frame-registry.js';
import { LinkAcceptor } from './accept.js';
import { FrameLimit } from './batch-parts.js';
import { type Certificates, loadCertificates } from './certificates.js';
import { Dial, type LocalIdentity } from './dial.js';
import { deriveKeys, type Keys } from './key-derivation.js';
import { type Carrier, type Lanes, Link, type LinkOwner } from './link.js';
import { DEFAULT_LIMITS, type LinkLimits, type LinksOptions } from './options.js';
import { PeerListener } from './peer-listener.js';

export class GrpcTransport implements Links {
  private readonly links = new Map<LinkId, Link | Dial>();
  private readonly limits: LinkLimits;
  /** Null without mutual TLS. */
  readonly certificates: Certificates | null;
  private readonly listener: PeerListener;
  private readonly owner: LinkOwner;
  private events: LinkEvents | null = null;
  /** Events buffered until `attach` is called. */
  private bufferedEvents: ((events: LinkEvents) => void)[] = [];
  private lastId = 0;
  /** Number of secret changes so far. */
  private lastChange = 0;
  private port = 0;
  /** Set by `closeAll`, and called when the last link is released. */
  private onEmpty: (() => void) | null = null;

  /** This node's identity in handshakes. The keys are replaced when the secret changes. */
  private readonly self: LocalIdentity & { keys: Keys };

  constructor(
    private readonly options: LinksOptions,
    keys: Keys,
    private readonly log: Log,
    private readonly meter: Meter,
  ) {
    this.limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.certificates = loadCertificates(options.tls, log);
    this.self = { clusterName: options.clusterName, nodeId: options.nodeId, keys };
    const acceptor = new LinkAcceptor(this.self, this.limits, {
      opened: (peer, lanes, remotes) => this.arrived(peer, lanes, remotes),
      denied: (remote, peer, why) => this.denied({ remote, peer, why }),
    });
    this.listener = new PeerListener(options, this.limits, this.certificates, log, meter, {
      called: (lane, call, remote, problem) => acceptor.accept(lane, call, remote, problem),
    });
    this.owner = {
      frameLimit: new FrameLimit(this.limits.maxFrameBytes),
      received: (link, lane, frames) => this.emit((events) => events.received(link, lane, frames)),
      drained: (link, lane) => this.emit((events) => events.drained(link, lane)),
      closed: (link, end, text) => {
        log[end === 'ended' ? 'debug' : 'info']('peer link closed', {
          peer: link.peer,
          remote: link.carrier.remote,
          end,
          why: text,
        });
        this.emit((events) => events.closed(link.id, end, text));
      },
      released: (link) => {
        this.links.delete(link.id);
        log.debug('peer link released', { peer: link.peer, remote: link.carrier.remote });
        if (this.links.size === 0) this.onEmpty?.();
      },
      refused: (link, frame) => {
        meter.count('drops_total', 1, 'frame_too_large');
        log.error(
          'cannot send a message to another node, because it exceeds cluster.maxFrameBytes; raise that setting on all nodes',
          {
            event: 'limit',
            reason: 'frame_too_large',
            peer: link.peer,
            kind: frame.kind,
          },
        );
      },
      // The node's event log rate-limits `limit` events, so a newer peer cannot flood the log.
      skipped: (link, why) => recordDrop({ log, meter }, 'unknown_frame', { peer: link.peer, why }),
    };
  }

  /** Starts listening. Rejects with a MeshError that names the port on failure. */
  async listen(): Promise<void> {
    this.port = await this.listener.listen();
  }

  /** Sets the event handlers and replays buffered events in order. */
  attach(events: LinkEvents): void {
    this.events = events;
    const bufferedEvents = this.bufferedEvents;
    this.bufferedEvents = [];
    for (const emit of bufferedEvents) emit(events);
  }

  /** Returns the bound address as host:port. */
  address(): string {
    const { bind } = this.options;
    return isIPv6(bind) ? `[${bind}]:${this.port}` : `${bind}:${this.port}`;
  }

  /** Returns the bytes queued on a lane, or 0 if the link is not open. */
  queuedBytes(link: LinkId, lane: LaneName): number {
    const found = this.links.get(link);
    return found instanceof Link ? found.queuedBytes(lane) : 0;
  }

  dial(address: string): LinkId {
    const id = ++this.lastId;
    const dial = new Dial(address, this.self, this.limits, this.certificates, {
      opened: (peer, carrier, lanes) => this.opened(id, address, peer, carrier, lanes),
      failed: (end, text, peer) => {
        this.links.delete(id);
        if (end === 'denied') this.denied({ address, peer, why: text });
        else this.log.debug('cannot connect to peer', { address, end, why: text });
        this.emit((events) => events.closed(id, end, text));
      },
    });
    this.links.set(id, dial);
    return id;
  }

  send(link: LinkId, lane: LaneName, frames: readonly Frame[]): boolean {
    const found = this.links.get(link);
    return found instanceof Link ? found.send(lane, frames) : false;
  }

  close(link: LinkId, reason: string): void {
    const found = this.links.get(link);
    if (found instanceof Link) found.close(reason);
    else if (found !== undefined) {
      found.cancel();
      this.links.delete(link);
    }
  }

  /** Sets the current and previous secret for new links. Open links are unaffected. */
  async changeSecret(secret: string, previous: string): Promise<void> {
    const change = ++this.lastChange;
    const keys = await deriveKeys(this.options.clusterName, secret, previous);
    // Key derivation is slow, so a later change may have finished first.
    if (change === this.lastChange) this.self.keys = keys;
  }

  /** The keys of the cluster secrets that are in effect. */
  get keys(): Keys {
    return this.self.keys;
  }

  /** Closes all links gracefully, within closeMs, and stops listening. */
  async closeAll(): Promise<void> {
    for (const [id] of this.links) this.close(id, 'the node is shutting down');
    if (this.links.size > 0) {
      await new Promise<void>((resolve) => {
        this.onEmpty = resolve;
      });
    }
    await this.listener.close();
  }

  /** Destroys every connection without a closing frame, as a crash would. */
  cut(): void {
    for (const link of this.links.values()) {
      if (link instanceof Link) link.carrier.destroy();
      else link.cancel();
    }
  }

  private arrived(peer: string, lanes: Lanes, remotes: readonly string[]): void {
    for (const remote of remotes) this.listener.adopt(remote);
    const carrier: Carrier = {
      remote: remotes[0],
      release: () => {},
      destroy: () => {
        for (const remote of remotes) this.listener.destroySocket(remote);
      },
    };
    this.opened(++this.lastId, null, peer, carrier, lanes);
  }

  private opened(id: LinkId, dialed: string | null, peer: string, carrier: Carrier, lanes: Lanes): void {
    const { outflow = ENDLESS, readClientsFirst = false } = this.options;
    this.links.set(
      id,
      new Link(id, peer, carrier, lanes, this.limits, this.owner, this.meter, outflow, readClientsFirst),
    );
    this.log.debug('peer link opened', { peer, remote: carrier.remote, dialed });
    this.emit((events) => events.opened(id, dialed, peer));
  }

  private denied(peer: {
    readonly remote?: string;
    readonly address?: string;
    readonly peer: string;
    readonly why: string;
  }): void {
    this.meter.count('drops_total', 1, 'peer_denied');
    const text =
      peer.remote === undefined
        ? 'cannot authenticate with another node; compare cluster.name, cluster.secret and cluster.tls'
        : 'refused a connection to cluster.port';
    this.log.warn(text, { event: 'limit', reason: 'peer_denied', ...peer });
  }

  private emit(event: (events: LinkEvents) => void): void {
    if (this.events === null) this.bufferedEvents.push(event);
    else event(this.events);
  }
}

/** A secret with fewer characters than this was probably not generated randomly. */
const SHORT_SECRET = 16;

/** Creates a transport and starts listening. Call `attach` to connect it to the mesh. */
export async function createLinks(options: LinksOptions, log: Log, meter: Meter): Promise<GrpcTransport> {
  const { clusterName, secret, previousSecret } = options;
  if (secret !== '' && secret.length < SHORT_SECRET) {
    log.warn('cluster.secret is short and could be guessed; generate one with `openssl rand -hex 32`', {
      characters: secret.length,
    });
  }
  prepareCodecs();
  const links = new GrpcTransport(options, await deriveKeys(clusterName, secret, previousSecret), log, meter);
  await links.listen();
  return links;
}
