/** The Back and Next buttons of a list whose pages are addressed by a cursor. */
import { element } from './dom.js';
import { count } from './format.js';

const PHONE_ROWS = 15;

/** Returns the number of rows to request. A phone shows each row as a tall block, so it gets shorter pages. */
export const pageSize = (rows) => (matchMedia('(max-width: 40rem)').matches ? PHONE_ROWS : rows);

export class Pager {
  /** The cursor of the current page, and those of the previous pages. */
  after = '';
  earlier = [];

  reset() {
    this.after = '';
    this.earlier = [];
  }

  /** Handles a click. Returns true if `target` is one of the buttons, and the page has therefore changed. */
  turn({ dataset: { turn } }) {
    if (turn === undefined) return false;
    if (turn === 'back') this.after = this.earlier.pop() ?? '';
    else {
      this.earlier.push(this.after);
      this.after = turn.slice(1);
    }
    return true;
  }

  /** Returns the buttons, or null if there is only one page. */
  draw(next) {
    if (next === null && this.earlier.length === 0) return null;
    const turn = (text, to, off) => element('button', { type: 'button', 'data-turn': to, disabled: off }, text);
    return element(
      'nav',
      { class: 'pager', 'aria-label': 'Pages' },
      turn('Back', 'back', this.earlier.length === 0),
      element('span', { class: 'quiet' }, `Page ${count(this.earlier.length + 1)}`),
      // The ">" prefix distinguishes a channel named "back" from the Back button.
      turn('Next', `>${next}`, next === null),
    );
  }
}
