/** A host, two users and a guest share one room. With `--crowd`, simulated viewers then fill it. */
import { Client } from '../client.mjs';
import { CROWD_SIZE, startCrowd } from './crowd.mjs';

const video = 42;

export async function demo({ backend, clients, crowd }, print) {
  const post = async (path, body) =>
    (await fetch(backend + path, { method: 'POST', body: JSON.stringify(body) })).json();
  const join = async (name) => {
    const { token } = await post('/session', { name });
    const client = await Client.open(clients, token ? `/?token=${token}` : '/');
    for (const op of ['join', 'watch']) await client.ask({ op, video });
    return client;
  };
  const act = async (description, client, request) => {
    const response = await client.ask({ ...request, video });
    print(response.error ? `${description} (rejected: ${response.error})` : description);
    return response;
  };
  const [ann, bob, eve] = await Promise.all(['Ann', 'Bob', 'Eve'].map(join));

  await act('Bob comments', bob, { op: 'comment', text: 'What a goal!' });
  const guest = await join();
  const { name, text } = await guest.next({ op: 'new' });
  print(`A guest joins later and sees ${name}: ${text}`);
  await act('The guest comments', guest, { op: 'comment', text: 'Hello' });

  await act('Ann turns slow mode on', ann, { op: 'slow', seconds: 60 });
  for (const text of ['Red will win this', 'Red! Red!']) await act('Eve comments', eve, { op: 'comment', text });
  await act('Ann mutes Eve', ann, { op: 'moderate', user: 'Eve', status: 'muted' });
  await act('Ann turns slow mode off', ann, { op: 'slow', seconds: 0 });
  await act('Eve comments', eve, { op: 'comment', text: 'Red!' });

  await post('/gifts', { video, name: 'Bob', gift: 'crown', purchase: 'purchase-1' });
  print(`The guest sees Bob's gift: a ${(await guest.next({ op: 'gift' })).gift}`);
  await act('Bob likes the video', bob, { op: 'like' });
  print(`The guest sees 1 like and ${(await guest.next({ op: 'stats', likes: 1 })).viewers} viewers`);

  const poll = { op: 'start', question: 'Who wins?', choices: ['Red', 'Blue'], seconds: 120 };
  const { id } = await act('Ann starts a poll', ann, poll);
  for (const choice of [1, 2]) await act(`Bob votes for choice ${choice}`, bob, { op: 'vote', id, choice });
  let totals = [0, 0];
  while (totals[0] === 0) ({ totals } = await guest.next({ op: 'totals' }));
  print(`The guest sees the totals ${totals.join(':')}`);
  for (const client of [ann, bob, eve, guest]) client.close();

  if (crowd) {
    print(`Connecting ${CROWD_SIZE} simulated viewers`);
    await startCrowd(post, video);
  }
  print(`To watch in a browser, open ${backend}/`);
}
