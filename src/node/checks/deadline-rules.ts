/** Checks that the history rules make each channel of a script's deadlines a map. */
import type { Config } from '../../config/schema.js';
import { validateChannelName } from '../../core/channels/channel-name.js';
import { HistoryPolicies } from '../../core/history/log/policy.js';
import type { Script } from '../../scripting/script.js';
import { historySettings } from '../settings/mesh-settings.js';

export function deadlineProblems(script: Script, config: Config): string[] {
  // A node without the setting takes the rules of the cluster that it joins.
  if (config.history === undefined && config.cluster.seeds.length > 0) return [];
  const policies = new HistoryPolicies(historySettings(config).history ?? []);
  return script.deadlines().flatMap(({ map: channel }) => {
    const rule = policies.of(channel);
    if (rule?.map) return [];
    const advice =
      rule === null
        ? `no history rule matches that name; add { channels: [${JSON.stringify(channel)}], durable: true, map: {} } under history`
        : 'the first history rule that matches that name has no map setting; add map: {} to it, or put a rule for the map before it';
    return `${script.about().entry} stores deadlines in the map ${channel}, but ${validateChannelName(channel) ?? advice}`;
  });
}
