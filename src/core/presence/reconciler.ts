/**
 * Runs on the leader of presence streams. Compares what each node reports about its clients with the stream, and writes
 * the joins and leaves. It compares state rather than events, so any step can be interrupted or repeated.
 */

import type { PresenceDigest, PresenceUpdate } from '../frames/presence.js';
import type { InternalStreams } from '../history/internal-streams.js';
import { containsPosition } from '../history/position.js';
import type { Tuning } from '../mesh-options.js';
import type { Message } from '../message.js';
import type { Clock, Meter } from '../ports.js';
import { presenceStreamOf } from '../presence-stream-name.js';
import type { CorrectionRequest, CorrectionResponse } from './corrections.js';
import { type PresenceChangeEntry, type PresenceMember, readEntry, writeListing } from './entry-codec.js';
import { EMPTY_CHECKSUM } from './member-set.js';
import { type MemberUpdate, type NodeDigest, Reports } from './node-digests.js';
import { PresenceLog } from './presence-log.js';

export interface RecorderDeps {
  readonly clock: Clock;
  readonly meter: Meter;
  readonly streams: InternalStreams;
  digest(): string;
  /** Returns true if the process is in this node's view. */
  lives(boot: number): boolean;
  /** Asks a process for its full member list on the channel. The response arrives asynchronously. */
  recall(boot: number, channel: string): void;
  /** Called when this node has rebuilt the log of a stream that it leads. */
  opened(sheet: PresenceLog): void;
}

/** Each tick of reconciliation writes at most `walkChannels` changes and visits a quarter as many channels. */
export type RecorderLimits = Pick<
  Tuning,
  'walkChannels' | 'presenceGraceMs' | 'presenceChangesUpTo' | 'presenceListed'
>;

/** The retry delay when the replicas are too far behind. */
const AGAIN_MS = 50;
/** The approximate maximum size of a member list in a response. */
const ANSWER_BYTES = 2_097_152;

export class PresenceReconciler {
  /** The logs of non-empty channels. The log of an empty channel is rebuilt when a client joins. */
  private readonly sheets = new Map<string, PresenceLog>();
  private readonly reports = new Reports();
  /** The channels that need to be reconciled. */
  private readonly pending = new Set<string>();
  private stepping = false;
  /** The number of changes that may still be written in this tick. */
  private budget = Number.POSITIVE_INFINITY;

  constructor(
    private readonly deps: RecorderDeps,
    private readonly limits: RecorderLimits,
  ) {}

  /** Returns the number of non-empty channels that this node leads, and their total number of members. */
  counts(): { readonly recorded: number; readonly members: number } {
    let members = 0;
    for (const { roster } of this.sheets.values()) members += roster.clients;
    return { recorded: this.sheets.size, members };
  }

  private keep(sheet: PresenceLog): void {
    if (sheet.roster.clients > 0) this.sheets.set(sheet.channel, sheet);
    else this.sheets.delete(sheet.channel);
  }

  /** Returns the channel's log, or null if this node does not lead its stream. */
  private sheet(channel: string): PresenceLog | null {
    const { streams } = this.deps;
    const led = streams.led(presenceStreamOf(channel));
    const known = this.sheets.get(channel);
    if (led === null) {
      this.sheets.delete(channel);
      return null;
    }
    if (known?.led.lead === led.lead) return known;
    const sheet = new PresenceLog(channel, led, streams);
    this.keep(sheet);
    this.deps.opened(sheet);
    sheet.renew();
    return sheet;
  }

  // ── reports from nodes ──

  /** Handles a change to a process's members, or its full list. */
  onAttend(boot: number, frame: PresenceUpdate): void {
    const report = this.reports.of(boot);
    const said = report.onAttend(frame);
    if (said !== null) this.take(boot, report, said);
  }

  private take(boot: number, report: NodeDigest, said: MemberUpdate): void {
    if (!this.reports.isPresent(boot, report)) return;
    const sheet = this.sheet(said.channel);
    if (sheet === null) this.deps.streams.seek(presenceStreamOf(said.channel), () => this.take(boot, report, said));
    else if (!this.apply(sheet, boot, said)) report.asked.delete(said.channel);
    else if (sheet.roster.sumOf(boot) !== said.sum) this.ask(boot, report, said.channel);
  }

  private apply(sheet: PresenceLog, boot: number, { rows, gone, whole }: MemberUpdate): boolean {
    if (!rows.every((row) => this.join(sheet, row)) || !gone.every((client) => this.leave(sheet, client))) return false;
    if (!whole) return true;
    const there = new Set(rows.map(({ client }) => client));
    return [...sheet.roster.of(boot)].every(({ client }) => there.has(client) || this.leave(sheet, client));
  }

  private ask(boot: number, { asked }: NodeDigest, channel: string): void {
    if (asked.has(channel)) return;
    asked.add(channel);
    this.deps.meter.count('presence_recalls_total');
    this.deps.recall(boot, channel);
  }

  /** Handles a digest, which each process sends in every new session and view. */
  onRoll(boot: number, frame: PresenceDigest): void {
    if (!this.reports.onRoll(boot, frame)) return;
    for (const channel of this.reports.of(boot).sums.keys()) this.lookAt(channel);
    for (const [channel, { roster }] of this.sheets) if (roster.sumOf(boot) !== EMPTY_CHECKSUM) this.lookAt(channel);
  }

  /** Discards the process's report. Its members stay listed until it reports again or is declared dead. */
  sessionLost(boot: number): void {
    this.reports.forget(boot);
  }

  // ── reconciliation ──

  lookAt(channel: string): void {
    this.pending.add(channel);
    this.stepSoon(0);
  }
  /** Reconciles all channels, including those in digests that arrived before this view did. */
  viewChanged(): void {
    for (const channel of this.sheets.keys()) this.lookAt(channel);
    for (const [, { digest, sums }] of this.reports.all()) {
      if (digest === this.deps.digest()) for (const channel of sums.keys()) this.lookAt(channel);
    }
  }

  private stepSoon(ms: number): void {
    if (this.stepping) return;
    this.stepping = true;
    this.deps.clock.after(ms, () => {
      this.stepping = false;
      this.step();
    });
  }

  private step(): void {
    const { walkChannels } = this.limits;
    let left = Math.ceil(walkChannels / 4);
    this.budget = walkChannels;
    for (const channel of this.pending) {
      if (left-- === 0 || this.budget <= 0) break;
      this.pending.delete(channel);
      const sheet = this.sheet(channel);
      if (sheet !== null) this.look(sheet);
      else if (this.isSaid(channel)) this.deps.streams.seek(presenceStreamOf(channel), () => this.lookAt(channel));
    }
    this.budget = Number.POSITIVE_INFINITY;
    if (this.pending.size > 0) this.stepSoon(0);
  }

  private isSaid(channel: string): boolean {
    for (const [, { sums }] of this.reports.all()) if (sums.has(channel)) return true;
    return false;
  }

  /** Removes the members whose node is no longer in the view. Returns false if the log cannot take more entries now. */
  clearDeadNodes(sheet: PresenceLog): boolean {
    for (const boot of sheet.roster.boots()) if (!this.deps.lives(boot) && !this.clear(sheet, boot)) return false;
    return true;
  }

  private look(sheet: PresenceLog): void {
    const { channel } = sheet;
    const { lives, digest } = this.deps;
    if (!this.clearDeadNodes(sheet)) return;
    for (const [boot, report] of this.reports.all()) {
      if (report.digest !== digest() || !lives(boot)) continue;
      if (!this.compare(sheet, boot, report, report.sums.get(channel) ?? null)) return;
    }
  }

  private compare(sheet: PresenceLog, boot: number, report: NodeDigest, sum: number | null): boolean {
    if (sheet.roster.sumOf(boot) === (sum ?? EMPTY_CHECKSUM)) return true;
    if (sum === null) return this.clear(sheet, boot);
    this.ask(boot, report, sheet.channel);
    return true;
  }

  /** Removes all members of the process. Returns false if the work has to continue later. */
  private clear(sheet: PresenceLog, boot: number): boolean {
    for (const { client } of [...sheet.roster.of(boot)]) {
      if (this.budget <= 0) {
        this.lookAt(sheet.channel);
        return false;
      }
      if (!this.leave(sheet, client)) return false;
    }
    return true;
  }

  // ── writing: these return false if the replicas are too far behind, and the channel is then reconciled again ──

  private join(sheet: PresenceLog, { client, user, info }: PresenceMember): boolean {
    const { roster } = sheet;
    const member = { client, user, info };
    const known = roster.find(client);
    if (known !== undefined && known.user !== user && !this.write(sheet, 'leave', known)) return false;
    if (known === undefined || known.user !== user) {
      if (!this.write(sheet, 'join', member)) return false;
    } else if (known.info !== info) return this.write(sheet, 'update', member);
    else if (roster.away.has(client)) roster.put(member);
    if (roster.away.size === 0) return true;
    // The user has reconnected, so end the grace period of the user's previous clients.
    const before = [...roster.away.values()].filter((one) => one.user === user && one.client !== client);
    return before.every((one) => this.write(sheet, 'leave', one));
  }

  private leave(sheet: PresenceLog, client: string): boolean {
    const { roster, channel } = sheet;
    const member = roster.find(client);
    if (member === undefined || roster.away.has(client)) return true;
    if (this.limits.presenceGraceMs === 0 || member.user === '') return this.write(sheet, 'leave', member);
    roster.retire(member);
    this.deps.clock.after(this.limits.presenceGraceMs, () => {
      const now = this.sheet(channel);
      if (now?.roster.away.get(client) === member) this.write(now, 'leave', member);
    });
    return true;
  }

  private write(sheet: PresenceLog, event: PresenceChangeEntry['event'], member: PresenceMember): boolean {
    this.budget--;
    this.deps.meter.count('presence_changes_total', 1, event);
    if (sheet.write(event, member)) {
      this.keep(sheet);
      return true;
    }
    this.discard(sheet);
    return false;
  }

  private discard({ channel }: PresenceLog): void {
    this.sheets.delete(channel);
    this.pending.add(channel);
    this.stepSoon(AGAIN_MS);
  }

  // ── requests ──

  leads(channel: string): boolean {
    return this.deps.streams.led(presenceStreamOf(channel)) !== null;
  }

  /** Responds with those clients that are members, once all replicas have their joins. */
  recorded(channel: string, clients: readonly string[], respond: (recorded: readonly string[]) => void): void {
    const sheet = this.sheet(channel);
    if (sheet === null) return respond([]);
    const found = clients.filter((client) => sheet.roster.find(client) !== undefined);
    sheet.whenReplicated((replicated) => respond(replicated ? found : []));
  }

  correct(
    { channel, position, members, last }: CorrectionRequest,
    respond: (response: CorrectionResponse) => void,
  ): void {
    const sheet = this.sheet(channel);
    if (sheet === null) return respond('retry');
    if (members === null) return respond(containsPosition(sheet.led.stream, position) ? 'intact' : 'proceed');
    const { roster } = sheet;
    const written =
      members.every((member) => roster.find(member.client) !== undefined || sheet.correct('leave', member)) &&
      (!last || [...roster.all()].every((member) => sheet.correct('join', member)));
    if (written) return sheet.whenReplicated((replicated) => respond(replicated ? 'proceed' : 'retry'));
    this.discard(sheet);
    respond('retry');
  }

  // ── results ──

  /**
   * Called when an entry is committed. Returns false if the channel has too many members for the entry to be sent to
   * subscribers.
   */
  committed(channel: string, { data, position }: Message): boolean {
    const sheet = this.sheets.get(channel);
    sheet?.committed(position!.offset);
    const most = this.limits.presenceChangesUpTo;
    // The entry that crosses the limit is still sent, so that its counts show why the events stop.
    if (
      sheet === undefined ||
      sheet.roster.clients <= most ||
      (readEntry(data)?.clients ?? Number.POSITIVE_INFINITY) <= most + 1
    )
      return true;
    this.deps.meter.count('presence_withheld_total');
    return false;
  }

  /** Returns up to `limit` members as a snapshot entry, or null if this node does not lead the stream. */
  members(channel: string, limit: number): Uint8Array | null {
    const sheet = this.sheet(channel);
    if (sheet === null) return null;
    if (this.pending.delete(channel)) this.look(sheet);
    const { roster } = sheet;
    const members: PresenceMember[] = [];
    const most = Math.min(limit, this.limits.presenceListed);
    let bytes = 0;
    for (const member of most === 0 ? [] : roster.all()) {
      bytes += 40 + member.user.length + member.info.length;
      members.push(member);
      if (members.length === most || bytes > ANSWER_BYTES) break;
    }
    const { clients, users } = roster;
    return writeListing({ members, more: members.length < clients, clients, users });
  }
}
