/** The comments backend. It issues tokens, stores comments and rejects spam. */
import { signToken } from 'lumesh-client';
import { serve, TOKEN_SECRET } from '../backend.mjs';

const MAX_COMMENTS = 50;
const SPAM = /\bspam\b/i;
/** The latest comments by video ID. */
const comments = new Map();
let lastId = 0;

serve(8080, {
  // For the example only. A real backend takes the user from its login session.
  'POST /token': async ({ name }) => {
    const claims = name === 'Ann' ? { hosts: [42] } : {};
    return [200, { token: await signToken({ secret: TOKEN_SECRET, user: name, claims }) }];
  },

  'GET /comments': (_, url) => [200, comments.get(Number(url.searchParams.get('video'))) ?? []],

  'POST /comments': ({ video, name, text }) => {
    if (SPAM.test(text)) return [422, { error: 'this comment looks like spam' }];
    const comment = { id: ++lastId, name, text };
    const list = comments.get(video) ?? [];
    list.push(comment);
    comments.set(video, list.slice(-MAX_COMMENTS));
    return [200, comment];
  },
});
