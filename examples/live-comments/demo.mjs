/** Three viewers watch one video and a fourth watches another. Each receives only the comments on their video. Then they vote. */
import { Client } from '../client.mjs';

export async function demo({ backend, clients }, print) {
  const join = async (name, video) => {
    const response = await fetch(`${backend}/token`, { method: 'POST', body: JSON.stringify({ name }) });
    const client = await Client.open(clients, `/?token=${(await response.json()).token}`);
    const { comments } = await client.ask({ op: 'join', video });
    print(`${name} watches video ${video}, ${comments.length} comment(s) so far`);
    return client;
  };
  const comment = async (name, client, text) => {
    const { success, error } = await client.ask({ op: 'comment', text });
    print(`${name}: "${text}"${success ? '' : ` (rejected: ${error})`}`);
  };
  const ann = await join('Ann', 42);
  const bob = await join('Bob', 42);
  const eve = await join('Eve', 7);

  await comment('Ann', ann, 'What a goal!');
  for (const [name, viewer] of Object.entries({ Ann: ann, Bob: bob })) {
    const { name: author, text } = await viewer.next({ op: 'new' });
    print(`${name} sees ${author}: ${text}`);
  }
  const late = await join('Cid', 42);
  await comment('Eve', eve, 'buy spam here');
  for (let i = 1; i <= 6; i++) await comment('Bob', bob, `goal ${i}`);
  print(`Cid sees Bob: ${(await late.next({ op: 'new' })).text}`);

  await late.ask({ op: 'watch', video: 42 });
  const { id } = await ann.ask({
    op: 'start',
    video: 42,
    question: 'Who wins?',
    choices: ['Red', 'Blue'],
    seconds: 120,
  });
  for (const [name, viewer, choice] of [
    ['Bob', bob, 1],
    ['Bob', bob, 2],
    ['Cid', late, 2],
  ]) {
    const { error } = await viewer.ask({ op: 'vote', video: 42, id, choice });
    print(`${name} votes for choice ${choice}${error ? ` (rejected: ${error})` : ''}`);
  }
  let totals = [0, 0];
  while (totals[1] === 0) ({ totals } = await late.next({ op: 'totals' }));
  print(`Cid sees the totals ${totals.join(':')}`);
  for (const client of [ann, bob, eve, late]) client.close();
}
