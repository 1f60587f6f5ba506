// @ts-check
/**
 * Keeps the state of a page in its address, as in `#channels/room.1?find=hello`, and its scroll position in the history
 * entry. The address only describes what is shown, so opening one never starts an action.
 */
import { redraw } from './screen.js';

/** @typedef {Record<string, string | string[]>} Params An empty value removes the parameter. */

export const address = parse();

/** The position to scroll to while the page loads. Null once the page has loaded, or the user has taken over. */
let wantedScroll = savedScroll();

function parse() {
  const [path, query] = location.hash.slice(1).split(/\?(.*)/s);
  const [page, subject = ''] = path.split(/\/(.*)/s);
  return { page, subject: decoded(subject), params: new URLSearchParams(query) };
}

/**
 * Tolerates an unescaped "%" in an address that was typed by hand.
 * @param {string} text
 */
function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** @param {string} name */
export const param = (name) => address.params.get(name) ?? '';

/**
 * @param {string} page
 * @param {string} [subject]
 * @param {Record<string, string> | URLSearchParams} [params]
 */
export function hrefOf(page, subject = '', params = {}) {
  const query = String(new URLSearchParams(params));
  return `#${page}${subject && `/${encodeURIComponent(subject)}`}${query && `?${query}`}`;
}

/**
 * Changes parameters of the current page. The browser's Back button undoes the change only if `isStep` is set.
 * @param {Params} changes
 */
export function setParams(changes, { isStep = false } = {}) {
  const { page, subject, params } = address;
  for (const [name, values] of Object.entries(changes)) {
    params.delete(name);
    for (const value of [values].flat()) if (value !== '') params.append(name, value);
  }
  saveScroll();
  history[isStep ? 'pushState' : 'replaceState'](history.state, '', hrefOf(page, subject, params));
  redraw();
}

/** @returns {number | null} */
function savedScroll() {
  return history.state?.scroll ?? 0;
}

function saveScroll() {
  if (wantedScroll === null && history.state?.scroll !== scrollY) history.replaceState({ scroll: scrollY }, '');
}

/**
 * Call this after each render. The browser's own restoration would run before the page has its data and its height.
 * @param {boolean} isLoading
 */
export function restoreScroll(isLoading) {
  if (wantedScroll !== null) scrollTo(0, wantedScroll);
  if (!isLoading) wantedScroll = null;
}

/** @param {() => void} onNavigation Called when the user has followed a link or moved through the history. */
export function followAddress(onNavigation) {
  history.scrollRestoration = 'manual';
  addEventListener('hashchange', () => {
    Object.assign(address, parse());
    wantedScroll = savedScroll();
    onNavigation();
  });
  for (const type of ['scrollend', 'click']) addEventListener(type, saveScroll);
  for (const type of ['wheel', 'pointerdown', 'keydown']) addEventListener(type, () => (wantedScroll = null));
}
