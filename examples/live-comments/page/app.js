/** Connects the page's controls to the room. The name in the URL stands in for a login session. */
import { addComment, resetComments } from './comments.js';
import { Connection, post, VIDEO } from './connection.js';
import { showPoll } from './poll.js';

const MAX_GIFTS = 3;
const $ = (selector) => document.querySelector(selector);
const name = new URLSearchParams(location.search).get('name')?.trim();
let noticeTimer = 0;

function notify(text, tone = 'bad') {
  Object.assign($('#notice'), {
    textContent: `${text[0].toUpperCase()}${text.slice(1)}.`,
    className: `banner ${tone}`,
  });
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => $('#notice').replaceChildren(), 5000);
}

function setStatus(text, tone) {
  Object.assign($('#status'), { textContent: text, className: `badge ${tone}` });
  $('#actions').disabled = !name || tone !== 'good';
}

/** Sends a request, shows its error or `confirmation`, and resolves with true if it succeeded. */
async function act(request, confirmation) {
  const { error } = await connection.ask(request);
  if (error) notify(error);
  else if (confirmation) notify(confirmation, 'good');
  return !error;
}

function showGift({ name, gift }) {
  const item = $('#gift').content.cloneNode(true);
  item.querySelector('use').setAttribute('href', `#${gift}`);
  item.querySelector('span').textContent = `${name} sent a ${gift}`;
  $('#gifts').append(item);
  if ($('#gifts').children.length > MAX_GIFTS) $('#gifts').firstChild.remove();
}

function showStats({ viewers, likes }) {
  Object.assign($('#viewers'), { textContent: `${viewers.toLocaleString()} watching`, hidden: false });
  $('#likes').textContent = likes.toLocaleString();
}

function openTools(user) {
  $('#moderate').user.value = user;
  $('#tools').showModal();
}

const HANDLERS = { new: addComment, gift: showGift, stats: showStats, totals: showPoll, result: showPoll };
const connection = new Connection(name, {
  opened({ hosts }) {
    const isHost = hosts.includes(VIDEO);
    $('#open-tools').hidden = !isHost;
    resetComments(isHost ? openTools : null);
    $('#gifts').replaceChildren();
  },
  joined: () => setStatus('Live', 'good'),
  lost: () => setStatus('Reconnecting', 'warn'),
  banned: () => setStatus('Banned', 'bad'),
  message: (message) => HANDLERS[message.op]?.(message, act),
});

setStatus('Connecting', 'warn');
$('#user').textContent = name || 'Guest';
$('#login').hidden = Boolean(name);
$('#logout').hidden = !name;
$('#composer').hidden = !name;

$('#composer').onsubmit = async (event) => {
  event.preventDefault();
  const input = event.target.text;
  const text = input.value;
  input.value = '';
  if (!(await act({ op: 'comment', text }))) input.value ||= text;
};
$('#like').onclick = () => act({ op: 'like' });
for (const button of document.querySelectorAll('[data-gift]')) {
  /** The ID of a purchase whose request has failed. The next click repeats it, in case it has taken effect. */
  let unconfirmed = null;
  button.onclick = () => {
    const purchase = unconfirmed ?? crypto.randomUUID();
    unconfirmed = null;
    post('gifts', { video: VIDEO, name, gift: button.dataset.gift, purchase }).catch((error) => {
      unconfirmed = purchase;
      notify(`the gift is not confirmed, so send it again: ${error.message}`);
    });
  };
}

$('#open-tools').onclick = () => openTools('');
$('#moderate').onsubmit = ({ target: { user }, submitter: { value: status } }) =>
  act({ op: 'moderate', user: user.value, status }, `the user ${user.value} is ${status}`);
$('#slow').onsubmit = ({ target }) => {
  const seconds = target.seconds.valueAsNumber;
  act({ op: 'slow', seconds }, `slow mode is ${seconds > 0 ? 'on' : 'off'}`);
};
$('#start').onsubmit = ({ target }) => {
  const choices = target.choices.value.split(',').flatMap((choice) => choice.trim() || []);
  act({ op: 'start', question: target.question.value, choices, seconds: 60 });
};
