/** Links between the console's pages. */
import { element } from './dom.js';

export const channelLink = (channel) =>
  element('a', { href: `#channels/${encodeURIComponent(channel)}`, class: 'mono' }, channel);

/** `kind` is user, client or channel. The link fills in the form of the Trace page. */
export const traceLink = (kind, value, text, attributes = {}) =>
  element(
    'a',
    { href: `#trace/${kind}=${encodeURIComponent(value)}`, title: `Trace this ${kind}`, ...attributes },
    text,
  );
