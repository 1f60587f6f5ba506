/** Simulated viewers. Half of them are guests, and the others comment, like, vote and send gifts. */
import { randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { WebSocket } from 'ws';

export const CROWD_SIZE = 2000;
const JOINS_AT_ONCE = 50;
const COMMENTS_PER_SECOND = 20;
const TEXTS = [
  'What a pass!',
  'Come on, Red!',
  'Blue looks tired',
  'That was offside',
  'Hello from the night shift',
  'Shoot!',
  'Best match of the season so far',
  'Great save',
];
const pick = (list) => list[randomInt(list.length)];

/** Connects the viewers, who stay until the process exits. `post` sends a request to the backend. */
export async function startCrowd(post, video) {
  const send = ({ socket }, request) => socket.send(JSON.stringify({ ...request, video }));
  const users = [];
  const join = async (number) => {
    const name = number % 2 === 0 ? undefined : `viewer${number}`;
    const { websocket, token } = await post('/session', { name });
    const viewer = { name, socket: new WebSocket(token ? `${websocket}?token=${token}` : websocket) };
    viewer.socket.on('error', (error) => console.error(`simulated viewer ${number}: ${error.message}`));
    await once(viewer.socket, 'open');
    send(viewer, { op: 'join' });
    send(viewer, { op: 'watch' });
    if (name) users.push(viewer);
  };
  for (let first = 0; first < CROWD_SIZE; first += JOINS_AT_ONCE)
    await Promise.all(Array.from({ length: JOINS_AT_ONCE }, (_, i) => join(first + i)));

  let poll = null;
  users.at(-1).socket.on('message', (bytes) => {
    const message = JSON.parse(bytes);
    if (message.poll) poll = message.op === 'totals' ? message.poll : null;
  });
  const chatter = setInterval(() => {
    send(pick(users), { op: 'comment', text: pick(TEXTS) });
    send(pick(users), { op: 'like' });
    if (poll) send(pick(users), { op: 'vote', id: poll.id, choice: 1 + randomInt(poll.choices.length) });
  }, 1000 / COMMENTS_PER_SECOND);
  const gifts = setInterval(() => {
    const gift = { video, name: pick(users).name, gift: pick(['star', 'gem', 'crown']), purchase: randomUUID() };
    post('/gifts', gift).catch((error) => console.error(`simulated gift: ${error.message}`));
  }, 4000);
  const stop = () => {
    clearInterval(chatter);
    clearInterval(gifts);
  };
  process.once('SIGINT', stop).once('SIGTERM', stop);
}
