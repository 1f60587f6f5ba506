/** JSON encodings of messages, history and presence for the API. */
import { formatPosition } from '../core/history/log/position.js';
import type { HistoryOutcome, Message, PresenceOutcome } from '../core/message.js';
import { infoOf, type PresenceChangeEntry, type PresenceMember } from '../core/presence/entry-codec.js';
import { SUCCESS } from './envelope.js';
import type { SubscribePositions } from './subscriber-session.js';

/** Returns a message's `t` and `d` fields, and its `position` if it has one. */
function bodyJson({ data, binary, position }: Message): string {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.byteLength);
  const at = position === undefined ? '' : `,"position":"${formatPosition(position)}"`;
  return binary
    ? `"t":"binary","d":"${bytes.toString('base64')}"${at}`
    : `"t":"text","d":${JSON.stringify(bytes.toString())}${at}`;
}

/** Caches the most recently encoded event, so that all subscribers of one message share one string. */
let lastEvent: { readonly message: Message; readonly pattern: string | null; readonly json: string } | null = null;

/** Encodes a message event. `pattern` is the matching pattern, or null for a channel subscription. */
export function eventJson(message: Message, pattern: string | null): string {
  if (lastEvent?.message === message && lastEvent.pattern === pattern) return lastEvent.json;
  const by = pattern === null ? '"mesh.subscribe","p":{' : `"mesh.psubscribe","p":{"p":${JSON.stringify(pattern)},`;
  const json = `{"e":${by}"c":${JSON.stringify(message.channel)},${bodyJson(message)}}}`;
  lastEvent = { message, pattern, json };
  return json;
}

/** Encodes a gap event, which reports lost messages. A null channel means that any channel may be affected. */
export function gapJson(channel: string | null, pattern: string | null): string {
  return JSON.stringify({ e: 'gap', p: { p: pattern ?? undefined, c: channel ?? undefined } });
}

/** Encodes a subscribe result, with the position and recovery result of each channel that has history. */
export function subscribedJson(began: SubscribePositions): string {
  if (began.size === 0) return SUCCESS;
  const history = [...began].map(([channel, { position, recovered, reason }]) => [
    channel,
    {
      position: position === null ? null : formatPosition(position),
      ...(recovered === null ? {} : { recovered }),
      ...(reason === null ? {} : { reason }),
    },
  ]);
  return JSON.stringify({ s: true, history: Object.fromEntries(history) });
}

export function historyJson(outcome: Extract<HistoryOutcome, { ok: true }>): string {
  const { position, recovered, reason, messages } = outcome;
  const reasonField = reason === null ? '' : `,"reason":"${reason}"`;
  const now = Date.now();
  const timeField = ({ ageMs }: Message) =>
    ageMs === undefined ? '' : `,"at":"${new Date(now - ageMs).toISOString()}"`;
  const list = messages.map((message) => `{${bodyJson(message)}${timeField(message)}}`).join(',');
  return `{"position":"${formatPosition(position)}","recovered":${recovered}${reasonField},"messages":[${list}]}`;
}

export function presenceJson(outcome: Extract<PresenceOutcome, { ok: true }>): string {
  const { position, clients, users, complete, members } = outcome;
  const list = members.map((member) => `{${memberJson(member)}}`);
  const counts = `"clients":${clients},"users":${users},"complete":${complete}`;
  return `{"position":"${formatPosition(position)}",${counts},"members":[${list.join(',')}]}`;
}

/** Encodes a presence change event. */
export function changeJson(channel: string, change: PresenceChangeEntry): string {
  const { event, clients, users } = change;
  const fields = `"event":"${event}",${memberJson(change)},"clients":${clients},"users":${users}`;
  return `{"e":"presence.follow","p":{"c":${JSON.stringify(channel)},${fields}}}`;
}

function memberJson({ client, user, info }: PresenceMember): string {
  return `"client":"${client}","user":${JSON.stringify(user)},"info":${infoJson(info)}`;
}

/** Embeds JSON info verbatim so that large numbers keep their digits. Other text is encoded as a string. */
function infoJson(info: string): string {
  const value = infoOf(info);
  return value === null ? 'null' : value === info ? JSON.stringify(info) : info;
}
