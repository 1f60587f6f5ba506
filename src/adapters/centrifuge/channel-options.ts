/** Listener options that enable a feature, either for all channels (`true`) or for a list of channel patterns. */
import type { ServerConfig } from '../../config/schema.js';
import { CHANNEL_OPTIONS } from '../../config/sections/centrifugo.js';
import { Pattern, validatePattern } from '../../core/channels/pattern.js';
import { MeshError } from '../../errors.js';

export type ChannelOptions = Readonly<Record<(typeof CHANNEL_OPTIONS)[number], (channel: string) => boolean>>;

/** Throws a MeshError that names the option with an invalid value. */
export function readChannelOptions(options: ServerConfig['options']): ChannelOptions {
  const values = new Map(options.map(({ name, value }) => [name, String(value).trim()]));
  const entries = CHANNEL_OPTIONS.map((name) => [name, channelMatcher(name, values.get(name) ?? 'false')]);
  return Object.fromEntries(entries);
}

function channelMatcher(name: string, value: string): (channel: string) => boolean {
  if (value === 'true' || value === 'false') return () => value === 'true';
  const invalid = (cause: string): MeshError =>
    new MeshError(
      'invalid_argument',
      `option ${name} must be true, false or space-separated channel patterns: ${cause}`,
    );
  // Centrifugo's configuration lists delta types, and "fossil" would otherwise be taken for a channel name.
  if (name === 'delta' && value === 'fossil') return () => true;
  const patterns = value.split(/\s+/).map((text) => {
    const problem = validatePattern(text);
    if (problem !== null) throw invalid(problem);
    return new Pattern(text);
  });
  return (channel) => patterns.some((pattern) => pattern.matches(channel));
}
