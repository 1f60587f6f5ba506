// @ts-check
/** Renders the console from its state. Code that changes the state calls `redraw`. */
import { render } from './preact.js';

/** @typedef {import('./preact.js').ComponentChildren} View */

let draw = () => {};

export const redraw = () => draw();

/** @param {() => void} drawEverything */
export function startDrawing(drawEverything) {
  draw = drawEverything;
  draw();
}

/**
 * Renders a view. If that removes the focused element, the focus moves to its card or page, and never to a control of
 * another row, where a key press would act on the wrong item.
 * @param {View} view
 * @param {HTMLElement} root
 */
export function renderKeepingFocus(view, root) {
  const focused = document.activeElement;
  const card = focused?.closest('.card');
  render(view, root);
  if (focused === null || focused === document.activeElement) return;
  // Some browsers drop the focus of an element that moves.
  const survivor = [focused, card].find((one) => one?.isConnected) ?? root;
  if (document.activeElement === document.body && survivor instanceof HTMLElement)
    survivor.focus({ preventScroll: true });
}
