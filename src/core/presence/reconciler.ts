/**
 * A node as the sequencer of channels' hidden streams: compares what every node says of its clients with what is written, and writes who
 * came and who went. Every comparison can be broken off or done again: what counts is how things are, not what was heard.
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
  /** That process is in this node's view. */
  lives(boot: number): boolean;
  /** Asks a process for all its clients on the channel; the answer comes later. */
  recall(boot: number, channel: string): void;
  /** This node leads the channel's stream, from what is written there. */
  opened(sheet: PresenceLog): void;
}

/** `walkChannels`: changes written by looking in one turn; a quarter as many channels are looked at. */
export type RecorderLimits = Pick<
  Tuning,
  'walkChannels' | 'presenceGraceMs' | 'presenceChangesUpTo' | 'presenceListed'
>;

/** Keepers that are too far behind are tried again after so long. */
const AGAIN_MS = 50;
/** Bytes of the members in one answer, about. */
const ANSWER_BYTES = 2_097_152;

export class PresenceReconciler {
  /** Of channels with somebody on them: what is written of an empty one is read again when somebody comes. */
  private readonly sheets = new Map<string, PresenceLog>();
  private readonly reports = new Reports();
  /** Channels that are to be looked at. */
  private readonly pending = new Set<string>();
  private stepping = false;
  /** Changes that may still be written in this turn. */
  private budget = Number.POSITIVE_INFINITY;

  constructor(
    private readonly deps: RecorderDeps,
    private readonly limits: RecorderLimits,
  ) {}

  /** Channels that this node records, and members of all of them. */
  counts(): { readonly recorded: number; readonly members: number } {
    let members = 0;
    for (const { roster } of this.sheets.values()) members += roster.clients;
    return { recorded: this.sheets.size, members };
  }

  private keep(sheet: PresenceLog): void {
    if (sheet.roster.clients > 0) this.sheets.set(sheet.channel, sheet);
    else this.sheets.delete(sheet.channel);
  }

  /** The channel's sheet while this node leads its stream. */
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

  // ── what nodes say ──

  /** Clients of that process came or went, or these are all of them. */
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

  /** In a new session, and in each view. */
  onRoll(boot: number, frame: PresenceDigest): void {
    if (!this.reports.onRoll(boot, frame)) return;
    for (const channel of this.reports.of(boot).sums.keys()) this.lookAt(channel);
    for (const [channel, { roster }] of this.sheets) if (roster.sumOf(boot) !== EMPTY_CHECKSUM) this.lookAt(channel);
  }

  /** What it says in its next session counts. Its clients stay where they are until then, or until it is dead. */
  sessionLost(boot: number): void {
    this.reports.forget(boot);
  }

  // ── looking ──

  lookAt(channel: string): void {
    this.pending.add(channel);
    this.stepSoon(0);
  }
  /** What was said for this view before it came counts from now on. */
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

  /** None of its clients is there. */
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

  // ── writing: false when the keepers are too far behind; then everything is looked at again ──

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
    // The user is back: there is nothing to wait for any more.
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

  // ── telling ──

  /** All keepers have that entry of a stream of this node's. False: there are so many members that nobody hears of single ones. */
  committed(channel: string, { data, position }: Message): boolean {
    const sheet = this.sheets.get(channel);
    sheet?.committed(position!.offset);
    const most = this.limits.presenceChangesUpTo;
    // The entry that takes it over the bound is sent, so that its counts say why no more come.
    if (
      sheet === undefined ||
      sheet.roster.clients <= most ||
      (readEntry(data)?.clients ?? Number.POSITIVE_INFINITY) <= most + 1
    )
      return true;
    this.deps.meter.count('presence_withheld_total');
    return false;
  }

  /** At most so many members, as an entry; null: this node does not know now. */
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
