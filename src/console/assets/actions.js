// @ts-check
/** Runs the operator's actions: asks for confirmation, and reports each outcome in a notice that is always on screen. */
import { RequestError } from './api.js';
import { button } from './dom.js';
import { h } from './preact.js';
import { noteError, refreshAll } from './queries.js';
import { redraw } from './screen.js';

/**
 * @typedef {{ tone: 'good' | 'warn' | 'bad' | 'pending', text: string }} Notice
 * @typedef {object} Action An action is bound to its target when it is created, so a refresh cannot change what it acts on.
 * @property {string} name What is being done, such as "Publishing to news".
 * @property {string} [id] Distinguishes different actions that have the same name.
 * @property {() => Promise<Notice | null>} run
 * @property {string} [ifUnknown] The advice for a failure after which the action may still take effect.
 * @typedef {Action & { question: string, verb: string }} Confirmation
 */

/** @type {Notice | null} */
let notice = null;
/** @type {Confirmation | null} */
let confirmation = null;
/** @type {Set<string>} */
const running = new Set();

/**
 * Runs an action, unless the same one is still running.
 * @param {Action} action
 */
export async function perform({ name, id = name, run, ifUnknown }) {
  if (running.has(id)) return;
  running.add(id);
  notice = { tone: 'pending', text: `${name}…` };
  redraw();
  notice = await run().catch((error) => {
    noteError(error);
    const isUnknown = ifUnknown !== undefined && error instanceof RequestError && error.mayHaveRun;
    return {
      tone: 'bad',
      text: `${name} ${isUnknown ? 'was not confirmed' : 'failed'}: ${error.message}${isUnknown ? ` ${ifUnknown}` : ''}`,
    };
  });
  running.delete(id);
  refreshAll();
  redraw();
}

/** @param {Confirmation} action */
export function confirmFirst(action) {
  confirmation = action;
  redraw();
}

/** Removes the confirmation dialog and the notice. Call this on a navigation, because they belong to the previous page. */
export function clearActions() {
  confirmation = null;
  notice = null;
}

function dismiss() {
  notice = null;
  redraw();
}

export function actionViews() {
  const shown =
    notice && h('div', { class: notice.tone }, h('p', {}, notice.text), button('Dismiss', dismiss, { class: 'small' }));
  return [h('div', { id: 'notice', role: 'status' }, shown), confirmation && dialogOf(confirmation)];
}

/** @param {HTMLDialogElement | null} dialog */
const openModal = (dialog) => dialog?.showModal();

/**
 * The browser closes a modal dialog on Escape, and returns the focus to the button that opened it.
 * @param {Confirmation} action
 */
function dialogOf(action) {
  /** @param {Element} inside */
  const close = (inside) => {
    if (confirmation !== action) return;
    confirmation = null;
    inside.closest('dialog')?.close();
    redraw();
  };
  /** @param {MouseEvent & { currentTarget: Element }} event */
  const confirm = ({ currentTarget, detail }) => {
    // Ignore the second click of a double click that has opened the dialog.
    if (detail > 1) return;
    close(currentTarget);
    perform(action);
  };
  /** @param {{ currentTarget: Element }} event */
  const cancel = ({ currentTarget }) => close(currentTarget);
  /** @param {KeyboardEvent} event */
  const ignoreRepeat = (event) => event.repeat && event.preventDefault();
  /** @param {MouseEvent} event */
  const keepFocus = (event) => event.detail > 1 && event.preventDefault();
  return h(
    'dialog',
    {
      ref: openModal,
      'aria-labelledby': 'question',
      onCancel: cancel,
      onClose: cancel,
      onKeyDown: ignoreRepeat,
      onMouseDown: keepFocus,
    },
    h('p', { id: 'question' }, action.question),
    h(
      'div',
      { class: 'pager' },
      button('Cancel', cancel),
      button(action.verb, confirm, { class: 'danger', autofocus: true }),
    ),
  );
}
