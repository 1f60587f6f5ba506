/** The parts that both table formats share. */
import { isObject } from '../../api/json.js';
import type { JsonObject, Outcome } from '../format.js';

/** Returns null unless the text is a JSON object. The depth is not limited, because the node decides which depth it accepts. */
export function parsePayload(text: string): JsonObject | null {
  try {
    const value: unknown = JSON.parse(text);
    return isObject(value) ? value : null;
  } catch (error) {
    if (error instanceof SyntaxError) return null;
    throw error;
  }
}

/** Explains why `parsePayload` has returned null. */
export function payloadProblem(method: string, text: string): string {
  const expected = `the payload must be a JSON object with the parameters of ${method}`;
  if (!/^\s*"\s*\{/.test(text)) return expected;
  return `${expected}, but it is a string with JSON that was encoded twice; pass the object to your database driver without serializing it`;
}

export function channelsOf(method: string, { channel, channels }: JsonObject): string[] {
  const names = method === 'broadcast' ? [...new Set(listOf(channels))] : [channel];
  return names.filter((name): name is string => typeof name === 'string' && name !== '');
}

/** Appends a member to the text of a JSON object. It overrides an earlier member with the same name. */
export function withMember(json: string, name: string, value: unknown): string {
  const start = json.slice(0, json.lastIndexOf('}')).trimEnd();
  return `${start}${start.endsWith('{') ? '' : ','}"${name}":${JSON.stringify(value)}}`;
}

/** Combines the outcomes of a broadcast's channels. The row is retried as long as a retry can help any of them. */
export function broadcastOutcome(outcomes: readonly (Outcome | null)[]): Outcome | null {
  if (outcomes.length === 0 || outcomes.includes(null)) return null;
  return (
    outcomes.find((outcome) => outcome?.kind === 'retry') ??
    outcomes.find((outcome) => outcome?.kind === 'failed') ??
    outcomes[0]
  );
}

export const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
