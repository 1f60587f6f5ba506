/** Finds publish rules that appear to govern a map. They have no effect there, because `map.clients` applies instead. */
import { patternsOf } from '../access/channel-rules.js';
import type { Config } from '../config/schema.js';
import { Pattern } from '../core/pattern.js';
import type { Script } from '../scripting/script.js';

/** Returns one warning for each pattern of a publish rule that lies within a rule for maps that clients can write. */
export function mapWriteWarnings(history: Config['history'], scripts: readonly Script[]): string[] {
  const warnings = scripts.flatMap(({ access }) => {
    const publish = access.listener.options.get('publish');
    if (publish === undefined) return [];
    return patternsOf(String(publish.value)).flatMap((pattern) => {
      const rule = history?.find(({ channels }) => channels.some((text) => new Pattern(text).matches(pattern)));
      if (!rule?.map?.clients.length) return [];
      return `${publish.label}: "${pattern}" does not restrict writes to the maps ${rule.channels.join(', ')}, because map.clients lets every subscriber write; remove the pattern, and restrict the writers with map.clientKey, clients.subscribe or a script`;
    });
  });
  return [...new Set(warnings)];
}
