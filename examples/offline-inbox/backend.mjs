/** The inbox backend. It issues tokens, sends messages, and checks whether a user's phone has received one. */
import { signToken } from 'lumesh-client';
import { lumesh, serve, TOKEN_SECRET } from '../backend.mjs';

serve(8080, {
  /** A real backend would check a password here. */
  'POST /login': async ({ user }) => [200, { token: await signToken({ secret: TOKEN_SECRET, user: String(user) }) }],

  'POST /messages': async ({ user, text }) => {
    const { position } = await lumesh.publish(`user:${user}`, text);
    return [200, { position }];
  },

  /** A real backend would run this check a few seconds after each message. */
  'POST /needs-push': async ({ user, position }) => {
    const query = { channel: `user:${user}`, user: String(user), consumer: 'phone', position };
    const { acknowledged } = await lumesh.call('consumers.acknowledged', query);
    return [200, { needsPush: !acknowledged }];
  },
});
