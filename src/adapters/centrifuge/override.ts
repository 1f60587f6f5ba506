/** The `override` object of a token, a callback result or a server API call, which changes channel options for one subscription. */
import { isObject } from './wire/json.js';

const NAMES = ['presence', 'join_leave', 'force_push_join_leave', 'force_recovery', 'force_positioning'] as const;

export type Override = { readonly [name in (typeof NAMES)[number]]?: boolean } & {
  /** Why the object is invalid. A subscription with an invalid override is refused. */
  readonly invalid?: string;
};

interface ChannelRules {
  hasPresence(channel: string): boolean;
  hasHistory(channel: string): boolean;
}

/** Reads `{ "presence": { "value": true }, ... }`. Returns undefined if nothing is overridden. */
export function readOverride(given: unknown): Override | undefined {
  if (given === undefined || given === null) return undefined;
  if (!isObject(given)) return { invalid: 'override must be an object' };
  const override: Record<string, boolean> = {};
  for (const [name, wrapper] of Object.entries(given)) {
    if (wrapper === null) continue;
    if (!(NAMES as readonly string[]).includes(name)) return { invalid: `override accepts only ${NAMES.join(', ')}` };
    const value = isObject(wrapper) ? (wrapper.value ?? false) : null;
    if (typeof value !== 'boolean') return { invalid: `override.${name} must be {"value": true or false}` };
    override[name] = value;
  }
  return Object.keys(override).length > 0 ? override : undefined;
}

/** Returns why an override cannot be honored, or null. Presence and history are properties of a channel, not of a subscription. */
export function overrideProblem(rules: ChannelRules, channel: string, override: Override | undefined): string | null {
  if (override === undefined) return null;
  if (override.invalid !== undefined) return override.invalid;
  for (const name of ['presence', 'join_leave'] as const) {
    if (override[name] === !rules.hasPresence(channel))
      return `override.${name} differs from the presence setting of the channel`;
  }
  for (const name of ['force_recovery', 'force_positioning'] as const) {
    if (override[name] === true && !rules.hasHistory(channel))
      return `override.${name} requires a channel with history`;
  }
  // Recovery depends on positioning, and is on for every channel with history.
  if (override.force_positioning === false && override.force_recovery !== false && rules.hasHistory(channel))
    return 'override.force_positioning can be false only if override.force_recovery is also false';
  return null;
}
