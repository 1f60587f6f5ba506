/** The card on the Consumers page that shows the errors and dead letters of worker pools, and retries the dead letters. */
import { call } from './api.js';
import { card, element, table } from './dom.js';
import { age, count, plural } from './format.js';
import { shorten } from './short-list.js';

/** The pool whose button has been clicked once, and the result of the last retry. */
let confirming = null;
let status = '';

/** Returns null if no pool has had a failure. */
export function failuresCard(pools) {
  const failing = pools.filter(({ lastError, deadLetterChannel }) => lastError || deadLetterChannel);
  if (failing.length === 0) return null;
  const heads = [['Pool'], ['Last error'], ['When', 'number'], ['Dead letters', 'number'], ['Action']];
  const { rows, more } = shorten(
    'failures',
    failing.toSorted((a, b) => b.deadLetters - a.deadLetters),
  );
  return card('Failed jobs', element('span', { role: 'status' }, status), table(heads, rows.map(rowOf), ''), more);
}

function rowOf({ channel, consumer, lastError, lastErrorAgeSeconds, deadLetters, deadLetterChannel }) {
  const pool = JSON.stringify({ channel, consumer });
  const isSure = confirming === pool;
  return [
    element('span', { class: 'mono' }, `${consumer} on ${channel}`),
    element('span', { class: 'error-text' }, lastError ?? '–'),
    lastError ? `${age(lastErrorAgeSeconds)} ago` : '–',
    deadLetterChannel
      ? element(
          'a',
          { href: `#channels/${encodeURIComponent(deadLetterChannel)}`, class: deadLetters > 0 ? 'bad-text' : 'quiet' },
          count(deadLetters),
        )
      : '0',
    element(
      'button',
      { type: 'button', class: 'small', 'data-retry': pool, 'data-sure': isSure, disabled: deadLetters === 0 },
      isSure ? `Retry ${plural(deadLetters, 'job')}?` : 'Retry',
    ),
  ];
}

/** The first click asks for confirmation, and the second one retries the pool's dead letters. */
export async function retryClicked({ dataset: { retry: pool } }, refresh) {
  confirming = confirming === pool ? null : pool;
  if (confirming === null)
    status = await call('consumers.retry', JSON.parse(pool), { signal: null }).then(
      ({ retried, remaining }) =>
        `Retried ${plural(retried, 'dead letter')}.${remaining ? ` The channel is full, so retry the other ${remaining} later.` : ''}`,
      (error) => error.message,
    );
  refresh();
}
