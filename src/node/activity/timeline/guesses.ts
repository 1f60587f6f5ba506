/** Separates the guesses in the nodes' results from the facts, so that each group has its own limit in the merged timeline. */
import type { RecordedEvent } from '../trace.js';
import { ChannelFilter } from './channel-filter.js';
import { fingerprint } from './record-table.js';
import type { FoundMessages } from './search.js';

type Groups = Record<'own' | 'purges' | 'likely' | 'possible' | 'subscribed' | 'uncertain', RecordedEvent[]>;

/** `subscriptions` are the channels of the target's connections. */
export function groupMessages(found: FoundMessages, user: string, subscriptions: readonly string[]): Groups {
  const filter = new ChannelFilter({ user, client: '', channel: '' }, subscriptions);
  const uncertain = found.uncertain.map((event) => ({ ...event, guess: true }));
  const groups: Groups = {
    own: [],
    purges: [],
    likely: [],
    possible: [],
    subscribed: [...found.subscribed],
    uncertain,
  };
  for (const event of found.own) {
    const list = filter.listOf(event.channel, fingerprint(event.channel));
    const guess = event.guess === true;
    const facts = event.event === 'purge' ? 'purges' : 'own';
    groups[guess ? (list === 'likely' ? list : 'possible') : facts].push({ ...event, guess });
  }
  return groups;
}
