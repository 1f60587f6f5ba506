/** Draws the dashboard. All data is inserted as text, and never as HTML. */
const STATUSES = {
  paid: { style: 'good', action: 'Refund', next: 'refunded' },
  pending: { style: 'warn', action: 'Settle', next: 'paid' },
  refunded: { style: '' },
  failed: { style: 'bad' },
};
const LOG_LINES = 7;
const NOTICE_MS = 5000;
const $ = (selector, parent = document) => parent.querySelector(selector);
const currency = new Intl.NumberFormat('en-US', { style: 'currency', currency: 'USD' });
const dollars = (cents) => currency.format(cents / 100);

let hasAccess = true;
let noticeTimer;

const newItem = (list) => $(`#${list}-item`).content.firstElementChild.cloneNode(true);

/** `texts` maps selectors inside the element to their text. */
function fill(element, texts) {
  for (const [selector, text] of Object.entries(texts)) $(selector, element).textContent = text;
}

/** Shows one element for each `[key, value]`. A key keeps its element, so an update does not disturb a click or the focus. */
function showList(id, entries, draw) {
  const list = $(`#${id}`);
  entries.forEach(([key, value], index) => {
    const element = [...list.children].find(({ dataset }) => dataset.key === String(key)) ?? newItem(id);
    element.dataset.key = key;
    draw(element, key, value);
    if (list.children[index] !== element) list.insertBefore(element, list.children[index]);
  });
  while (list.children.length > entries.length) list.lastElementChild.remove();
}

function showTotals(totals) {
  const allCents = Object.values(totals).reduce((sum, { cents }) => sum + cents, 0);
  showList('totals', Object.entries(STATUSES), (tile, status, { style }) => {
    const { count = 0, cents = 0 } = totals[status] ?? {};
    fill(tile, { dt: status, '.figure': dollars(cents), '.count': count === 1 ? '1 payment' : `${count} payments` });
    tile.className = `card ${style}`;
    tile.style.setProperty('--share', `${(100 * cents) / (allCents || 1)}%`);
  });
}

function showPayments(payments, post) {
  const entries = payments.map((payment) => [payment.id, payment]);
  showList('payments', entries, (row, id, { customer, cents, status }) => {
    const { style, action = '', next } = STATUSES[status];
    fill(row, { '.id': `#${id}`, '.customer': customer, '.amount': dollars(cents), '.status': status, button: action });
    $('.status', row).className = `status badge ${style}`;
    $('button', row).hidden = !next;
    // A new payment can move the rows just before a click, so the user confirms which one is meant.
    $('button', row).onclick = () => {
      if (confirm(`${action} payment #${id} of ${dollars(cents)} from ${customer}?`))
        post('payments/status', { id, status: next });
    };
  });
}

function showMembers(members, { team, user }, post) {
  showList('members', Object.entries(members), (row, name, active) => {
    const [note, button] = active ? ['', 'Remove'] : ['(removed)', 'Restore'];
    fill(row, { a: name, '.note': name === user ? '(you)' : note, button });
    $('a', row).href = `?${new URLSearchParams({ team, user: name })}`;
    $('button', row).hidden = name === user;
    $('button', row).onclick = () => post('members', { name, active: !active });
  });
}

export function showState({ name, version, totals, payments, members }, session, post) {
  $('#dashboard').hidden = !hasAccess;
  fill(document, { h1: name, '#version': version });
  showTotals(totals);
  showPayments(payments, post);
  showMembers(members, session, post);
}

function log(version, text) {
  if ($('#log .version')?.textContent === String(version)) return;
  const line = newItem('log');
  fill(line, { '.version': version, '.text': text });
  $('#log').prepend(line);
  $('#log').children[LOG_LINES]?.remove();
}

export function logLoad({ version }) {
  log(version, 'Loaded from the database');
}

export function logChange({ version, payment, previousStatus, member }) {
  if (payment) log(version, `Payment #${payment.id} ${previousStatus ? payment.status : 'added'}`);
  else log(version, `Member ${member.name} ${member.active ? 'restored' : 'removed'}`);
}

export function showConnection(style, text) {
  $('#connection').className = `badge ${style}`;
  $('#connection').textContent = text;
}

export function showProblem(text) {
  if (hasAccess) $('#problem').textContent = text;
}

export function showNoAccess(text) {
  showProblem(text);
  hasAccess = false;
  $('#dashboard').hidden = true;
}

export function showNotice(text) {
  $('#notice').textContent = text;
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => ($('#notice').textContent = ''), NOTICE_MS);
}
