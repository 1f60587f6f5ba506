/** The inbox backend. It issues tokens, sends messages, and checks whether a user's phone has received one. */
import { get, publish, serve, signToken } from '../backend.mjs';

serve(8080, {
  /** A real backend would check a password here. */
  'POST /login': ({ user }) => [200, { token: signToken({ sub: String(user) }) }],

  'POST /messages': async ({ user, text }) => {
    const { position } = await publish(`user:${user}`, text);
    return [200, { position }];
  },

  /** A real backend would run this check a few seconds after each message. */
  'POST /needs-push': async ({ user, position }) => {
    const query = new URLSearchParams({ channel: `user:${user}`, user, consumer: 'phone', position });
    const { acknowledged } = await get(`/v1/consumers/acknowledged?${query}`);
    return [200, { needsPush: !acknowledged }];
  },
});
