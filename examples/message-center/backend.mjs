/** The message center backend. It maps tokens to users and sends messages to users. */
import { lumesh, serve } from '../backend.mjs';

const users = {
  'token-ann': { uid: 1001, name: 'Ann' },
  'token-bob': { uid: 1002, name: 'Bob' },
};

serve(8080, {
  'POST /login': ({ token }) => (Object.hasOwn(users, token) ? [200, users[token]] : [401, { error: 'unknown token' }]),

  /** Sends { uid, text } and returns the number of devices that received it. */
  'POST /messages': async ({ uid, text }) => {
    const { delivered } = await lumesh.publish(`user:${uid}`, {
      op: 'message',
      text,
      sentAt: new Date().toISOString(),
    });
    return [200, { devices: delivered }];
  },
});
