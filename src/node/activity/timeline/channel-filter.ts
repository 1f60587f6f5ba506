/** Selects the channels whose publishes belong to a timeline. */
import type { TraceTarget } from '../../../api/methods/traces.js';
import { type Pattern, patternOf } from '../../../core/channels/pattern.js';
import { type Likelihood, namedAfter } from '../user-channels.js';
import { fingerprint } from './record-table.js';

/** Maximum number of matching channels, in addition to the given ones, that are checked for overwritten records. */
const MAX_FOUND = 100;

export class ChannelFilter {
  /** The traced or subscribed channels by fingerprint. */
  readonly known = new Map<number, string>();
  /** The channels by fingerprint that the search has selected, and that are named after the user. */
  readonly found = {
    own: new Map<number, string>(),
    likely: new Map<number, string>(),
    possible: new Map<number, string>(),
  };
  private readonly patterns: Pattern[] = [];
  private readonly likelihoodOf: (channel: string) => Likelihood | null;

  constructor(target: TraceTarget, subscriptions: readonly string[]) {
    this.likelihoodOf = namedAfter(target.user);
    for (const name of target.channel === '' ? subscriptions : [target.channel]) {
      const pattern = patternOf(name);
      if (pattern === null) this.known.set(fingerprint(name), name);
      else this.patterns.push(pattern);
    }
  }

  /** `own` is a subscribed channel that is named after the user. A likelihood means that the name is the only evidence. */
  listOf(channel: string, key: number): 'own' | 'subscribed' | Likelihood | null {
    const likelihood = this.likelihoodOf(channel);
    const isSubscribed = this.known.has(key) || this.patterns.some((pattern) => pattern.matches(channel));
    if (isSubscribed && likelihood !== 'likely') return 'subscribed';
    const list = isSubscribed ? 'own' : likelihood;
    if (list !== null && this.found[list].size < MAX_FOUND) this.found[list].set(key, channel);
    return list;
  }
}
