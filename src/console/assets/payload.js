// @ts-check
/** Shows a message or a map value exactly, with its white space. A long one can be opened. */
import { button } from './dom.js';
import { count } from './format.js';
import { Component, h } from './preact.js';

/** @typedef {{ data?: string, base64?: string }} Message */

const SHORT_LENGTH = 500;
const SHORT_LINES = 8;

class Payload extends Component {
  /**
   * @param {Message} message
   * @param {{ isOpen?: boolean }} state
   */
  render({ base64, data: text = base64 ?? '' }, { isOpen = false }) {
    const start = text.slice(0, SHORT_LENGTH).split('\n', SHORT_LINES).join('\n');
    const toggle = () => this.setState({ isOpen: !isOpen });
    const label = isOpen ? 'Show less' : `Show all ${count(text.length)} characters`;
    return h(
      'div',
      { class: 'payload' },
      base64 !== undefined && h('small', {}, 'binary (Base64)'),
      text === '' ? h('small', {}, 'empty') : h('pre', {}, isOpen ? text : start),
      start.length < text.length && button(label, toggle, { class: 'small', 'aria-expanded': isOpen }),
    );
  }
}

/** @param {Message} message */
export const payload = ({ data, base64 }) => h(Payload, { data, base64 });

/**
 * Returns a test for whether a string contains the search text, ignoring case.
 * @param {string} search
 */
export function containing(search) {
  const wanted = search.toLowerCase();
  return (/** @type {string | undefined} */ text) => text?.toLowerCase().includes(wanted) ?? false;
}
