/** All channels of the mesh, a page at a time; and one of them, explained. */
import { call, withQuery } from './api.js';
import { card, draw, element, table } from './dom.js';
import { count, plural, time } from './format.js';
import { mesh } from './store.js';

const PAGE = 100;
/** What was searched for, and the beginnings of the pages before this one. */
const asked = { text: '', after: '', earlier: [] };

const WHY = {
  'subscribers here': 'has subscribers itself',
  interest: 'said that it has subscribers',
  lease: 'is in the answer that this node holds on lease',
  pattern: 'has subscribers of a pattern that matches',
  'other view': 'sees other members at the moment, so it is asked to be sure',
  'no sync mark': 'has not finished telling its interest, so it is asked to be sure',
  'no owner answered': 'is a member, and no owner answered who could say more',
};

export async function channels(root, name) {
  root.dataset.at = name;
  if (name !== '') return one(root, name);
  const { text, after } = asked;
  const wanted = text.includes('*') ? { match: text } : { prefix: text };
  const list = await call(withQuery('/v1/channels', { ...wanted, after, limit: PAGE }));
  if (text !== asked.text || after !== asked.after || root.dataset.at !== '') return;
  listen(root);
  const rows = list.channels.map(({ channel, subscribers, nodes }) => [
    linkTo(channel),
    count(subscribers),
    count(nodes),
  ]);
  draw(
    root,
    element('h1', {}, 'Channels'),
    search(),
    card(
      'With subscribers',
      matching(list.matching),
      table(
        ['Channel', ['Subscribers', 'number'], ['Nodes', 'number']],
        rows,
        text === '' ? 'Nobody subscribes to a channel yet.' : 'No channel of such a name has subscribers.',
      ),
      pager(list.next),
    ),
  );
}

const linkTo = (channel) => element('a', { href: `#channels/${encodeURIComponent(channel)}`, class: 'mono' }, channel);

function search() {
  const hint = 'Beginning of a name, or a pattern: *1001*';
  return element('input', {
    type: 'search',
    'data-search': true,
    'aria-label': hint,
    placeholder: hint,
    value: asked.text,
    autocomplete: 'off',
    spellcheck: 'false',
  });
}

function listen(root) {
  root.oninput ??= ({ target }) => {
    if (target.dataset.search === undefined) return;
    Object.assign(asked, { text: target.value.trim(), after: '', earlier: [] });
    channels(root, '').catch(() => {});
  };
  root.onclick ??= ({ target }) => {
    const { turn } = target.dataset;
    if (turn === undefined) return;
    if (turn === 'back') asked.after = asked.earlier.pop() ?? '';
    else {
      asked.earlier.push(asked.after);
      asked.after = turn.slice(1);
    }
    channels(root, '').catch(() => {});
  };
}

function pager(next) {
  if (next === null && asked.earlier.length === 0) return null;
  const turn = (text, to, off) => element('button', { type: 'button', 'data-turn': to, disabled: off }, text);
  const place = `from ${count(asked.earlier.length * PAGE + 1)} on`;
  return element(
    'nav',
    { class: 'pager', 'aria-label': 'Pages' },
    turn('Back', 'back', asked.earlier.length === 0),
    element('span', { class: 'quiet' }, place),
    // A name may be "back".
    turn('Next', `>${next}`, next === null),
  );
}

/** A channel with subscribers on two nodes is counted on both. */
function matching(counts) {
  const known = Object.entries(counts).filter(([, number]) => number !== null);
  const silent = Object.keys(counts).length - known.length;
  const text = known.map(([node, number]) => `${node} ${count(number)}`).join(' · ');
  return silent > 0 ? `${text} · ${plural(silent, 'node')} did not answer` : text;
}

async function one(root, name) {
  const at = `/v1/channels/${encodeURIComponent(name)}`;
  const report = await call(at);
  const kept = report.history ? await call(`${at}/history?limit=20&reverse=true`) : null;
  const there = report.presence ? await call(`${at}/presence?limit=50`) : null;
  if (root.dataset.at !== name) return;
  const { subscribers, patterns, owners, route, lookup } = report;
  const nodes = Object.entries(subscribers);
  const known = nodes.filter(([, number]) => number !== null);
  const sum = known.reduce((all, [, number]) => all + number, 0);
  draw(
    root,
    element('p', { class: 'way' }, element('a', { href: '#channels' }, 'Channels')),
    element('h1', { class: 'mono' }, name),
    element(
      'p',
      { class: 'actions' },
      element('a', { class: 'button', href: `#live/${encodeURIComponent(name)}` }, 'Listen and publish'),
      element('a', { class: 'button', href: `#connections/channel=${encodeURIComponent(name)}` }, 'Its clients'),
    ),
    element(
      'div',
      { class: 'halves' },
      card(
        plural(sum, 'subscriber'),
        nodes.length > known.length ? `without ${plural(nodes.length - known.length, 'node')} that did not answer` : '',
        table(
          ['Node', ['Subscribers', 'number']],
          nodes.map(([id, number]) => [id, count(number)]),
          'Nobody subscribes.',
        ),
        patterns.length === 0
          ? null
          : element(
              'p',
              {},
              'Subscribers of these patterns get it as well: ',
              element('span', { class: 'mono' }, patterns.join(' ')),
            ),
      ),
      card(
        'A publish now',
        lookup?.answeredBy ? `as ${lookup.answeredBy} answers` : '',
        table(
          ['Goes to', 'Because it'],
          route.map(({ nodeId, why }) => [nodeId, WHY[why] ?? why]),
          'It goes to nobody.',
        ),
        element('p', { class: 'quiet' }, `Owners, who know its interest: ${owners.join(', ')}.`),
      ),
    ),
    kept === null ? element('p', { class: 'quiet' }, 'This channel has no history.') : history(kept, report.history),
    there === null ? null : presence(there),
  );
}

function presence({ clients, users, members, complete }) {
  const rows = members.map(({ client, user, info }) => [
    element('span', { class: 'mono' }, client),
    user || 'nobody in particular',
    info === null ? '' : element('span', { class: 'mono quiet' }, JSON.stringify(info)),
  ]);
  return card(
    `${plural(clients, 'client')} there`,
    `${plural(users, 'user')}${complete ? '' : `, ${count(rows.length)} clients are shown`}`,
    table(['Client', 'User', 'Tells'], rows, 'Nobody is there.'),
  );
}

function history({ position, messages }, { keepers, bytes }) {
  const rows = messages.map(({ t, d, position }) => [
    element('span', { class: 'mono quiet' }, position),
    element('pre', {}, t === 'binary' ? `base64: ${d}` : d.slice(0, 2000)),
  ]);
  return card(
    'History',
    `newest position ${position}, seen ${time(mesh.past.at(-1)?.at ?? Date.now())}`,
    table(['Position', 'Message'], rows, 'It is empty.'),
    element('p', { class: 'quiet' }, `Kept by ${keepers.map(keeping).join(', ')}; ${count(bytes)} bytes each.`),
  );
}

/** The first keeper gives the positions. */
function keeping({ nodeId, messages }, place) {
  const has = messages === null ? 'no answer' : plural(messages, 'message');
  return `${nodeId} (${has}${place === 0 ? ', gives the positions' : ''})`;
}
