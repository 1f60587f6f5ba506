/** Serves the page, signs tokens and announces gifts. A real backend takes the user from its login session. */
import { signToken } from 'lumesh-client';
import { clientAddress, file, lumesh, serve, TOKEN_SECRET } from '../backend.mjs';

const GIFTS = ['star', 'gem', 'crown'];
const PAGE_FILES = ['page.css', 'app.js', 'connection.js', 'comments.js', 'poll.js'];

serve(8080, {
  'GET /': file('page/index.html', import.meta.url),
  'GET /style.css': file('../style.css', import.meta.url),
  ...Object.fromEntries(PAGE_FILES.map((name) => [`GET /${name}`, file(`page/${name}`, import.meta.url)])),

  // A guest has no name and gets no token.
  'POST /session': async ({ name }) => {
    const hosts = name === 'Ann' ? [42] : [];
    const token = name ? await signToken({ secret: TOKEN_SECRET, user: name, claims: { hosts } }) : undefined;
    return [200, { websocket: `ws://${clientAddress}/`, token, hosts }];
  },

  // A real backend takes the payment first. The purchase's ID keeps a repeated request from announcing the gift twice.
  'POST /gifts': async ({ video, name, gift, purchase }) => {
    if (!Number.isInteger(video) || !name || !purchase || !GIFTS.includes(gift))
      return [400, { error: `a gift needs a video, a name, a purchase ID and one of ${GIFTS.join(', ')}` }];
    await lumesh.publish(`gifts:${video}`, { op: 'gift', name, gift }, { idempotencyKey: purchase });
    return [200, {}];
  },
});
