/**
 * Records a run as a hash, so that two runs of a seed can be compared, and optionally as lines of text. Each line names
 * its channel so that a report can omit unrelated lines.
 */
import type { Frame } from '../core/frames/index.js';

export interface TraceLine {
  readonly at: number;
  readonly source: string;
  readonly text: string;
  /** Null for lines about the whole cluster, which are always shown. */
  readonly channel: string | null;
}

/** The maximum number of lines retained. The oldest are dropped first. */
const MAX_LINES = 200_000;

export class Trace {
  readonly lines: TraceLine[] = [];
  private a = 0x811c9dc5;
  private b = 0x01000193;

  constructor(readonly recording: boolean) {}

  /** Mixes an integer into the hash. */
  mix(value: number): void {
    this.a = Math.imul(this.a ^ value, 0x01000193);
    this.b = Math.imul(this.b ^ this.a ^ (value >>> 16), 0x85ebca6b);
    this.b ^= this.b >>> 13;
  }

  mixText(text: string): void {
    for (let i = 0; i < text.length; i++) this.mix(text.charCodeAt(i));
  }

  /** The current hash as 16 hexadecimal digits. */
  get hash(): string {
    return [this.a, this.b].map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
  }

  note(at: number, source: string, text: string, channel: string | null = null): void {
    if (!this.recording) return;
    this.lines.push({ at, source, text, channel });
    if (this.lines.length > MAX_LINES) this.lines.splice(0, MAX_LINES / 2);
  }

  /** Records an incoming frame. Omits probes, state exchanges and canaries, which would dominate the trace. */
  frame(at: number, to: string, from: string, frame: Frame): void {
    if (OMITTED_FRAMES.has(frame.kind)) return;
    const channel = 'channel' in frame ? frame.channel : null;
    this.note(at, to, `← ${from} ${describe(frame)}`, channel);
  }
}

const OMITTED_FRAMES: ReadonlySet<string> = new Set([
  'ping',
  'pingAck',
  'pingNack',
  'pingRequest',
  'canary',
  'canaryEcho',
  'state',
]);

/** Formats a frame on one line, abbreviating member lists, digests and payloads. */
function describe(frame: Frame): string {
  const { kind, ...fields } = frame;
  const shown = Object.entries(fields).map(([name, value]) => `${name}=${describeValue(name, value)}`);
  return `${kind} ${shown.join(' ')}`;
}

function describeValue(name: string, value: unknown): string {
  if (name === 'data') {
    const { buffer, byteOffset, length } = value as Uint8Array;
    // A message starts with its 4-byte number. The payload of a map's entry can be shorter.
    return length < 4 ? `(${length} bytes)` : `#${new DataView(buffer, byteOffset).getUint32(0)}`;
  }
  if (name === 'digest') return String(value).slice(0, 6);
  if (name === 'body') return new TextDecoder().decode(value as Uint8Array).slice(0, 200);
  if (name === 'members' || name === 'updates') {
    const records = value as readonly {
      nodeId: string;
      gen: number;
      state: string;
      role: string;
      incarnation: number;
    }[];
    return `[${records.map((one) => `${one.nodeId}.${one.gen}.${one.incarnation}${one.state === 'alive' ? '' : ` ${one.state}`}${one.role === 'full' ? '' : ' leaving'}`).join(', ')}]`;
  }
  if (name === 'self') return (value as { nodeId: string }).nodeId;
  return JSON.stringify(value);
}
