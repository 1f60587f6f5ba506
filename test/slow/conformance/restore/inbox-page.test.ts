/** Runs the logic of the page in docs/guides/offline-inbox.md with centrifuge-js across a restore. */
import t, { type Test } from 'tap';
import { WebSocket } from 'ws';
import { connect, next, urlOf } from '../../../adapters/centrifuge/servers.js';
import { tokenOf } from '../../../node/tokens.js';
import { until } from '../../../support/until.js';
import { LISTENERS, RestorableCluster } from './restorable-cluster.js';

const channel = 'log.inbox';
const NEW = ['new-1', 'new-2', 'new-3', 'new-4'];

/** Opens the page. While `link.held` is a list, the frames that follow the connect reply wait in it. */
async function openPage(t: Test, cluster: RestorableCluster) {
  const link = { held: null as { text: string; deliver(): void }[] | null };
  class ToCurrentNode extends WebSocket {
    constructor() {
      super(urlOf(cluster.entry, LISTENERS.centrifuge));
    }

    override emit(event: string, ...args: unknown[]): boolean {
      const text = String(args[0]);
      if (event !== 'message' || link.held === null || text.includes('"connect"')) return super.emit(event, ...args);
      link.held.push({ text, deliver: () => super.emit(event, ...args) });
      return true;
    }
  }
  const options = { websocket: ToCurrentNode, token: await tokenOf('ann'), timeout: 60_000 };
  const client = connect(t, urlOf(cluster.entry, LISTENERS.centrifuge), options);
  const state = { received: 0, read: 0, shown: [] as string[] };
  const acknowledge = async () =>
    state.read > 0 && client.rpc('lumesh.ack', { channel, offset: state.read }).catch((error) => error);
  const inbox = client.newSubscription(channel, { data: { 'lumesh.consumer': 'read', 'lumesh.shared': true } });
  inbox.on('subscribed', ({ recovered }) => {
    if (recovered) acknowledge();
    else Object.assign(state, { received: 0, read: 0, shown: [] });
  });
  inbox.on('publication', ({ offset, data }) => {
    if (offset! <= state.received) return;
    state.received = offset!;
    state.shown.push(data);
  });
  inbox.subscribe();
  await inbox.ready();
  const markAsRead = () => {
    state.read = state.received;
    return acknowledge();
  };
  return { client, inbox, link, state, markAsRead };
}

/** Returns a disconnected page that has read three lost messages of an inbox which now has four new ones. */
async function restoredInbox(t: Test) {
  const cluster = new RestorableCluster(t, 1);
  await cluster.start();
  const page = await openPage(t, cluster);
  await cluster.backUp();
  await cluster.publish(channel, ['lost-1', 'lost-2', 'lost-3']);
  await until(() => page.state.received === 3);
  await page.markAsRead();
  page.client.disconnect();
  await cluster.restore();
  await cluster.publish(channel, NEW);
  const unread = async (): Promise<number> => (await cluster.call('consumers.list', { channel })).consumers[0].lag;
  return { ...page, unread };
}

t.test('Inbox page: shows every message that was published after a restore, and marks none as read', async (t) => {
  const { client, inbox, state, unread } = await restoredInbox(t);
  client.connect();
  t.match(await next(inbox, 'subscribed'), { recovered: false });
  await until(() => state.received === NEW.length);
  t.strictSame(state.shown, NEW);
  t.equal(await unread(), NEW.length);
});

t.test('Inbox page: a click before the page learns of a restore marks no new message as read', async (t) => {
  const { client, link, state, markAsRead, unread } = await restoredInbox(t);
  link.held = [];
  const { held } = link;
  client.connect();
  await until(() => held.some(({ text }) => text.includes('"subscribe"')));
  const framesBefore = held.length;
  const clicked = markAsRead();
  await until(() => held.length > framesBefore, 'the node has answered the acknowledgement');
  link.held = null;
  for (const { deliver } of held) deliver();
  t.match(await clicked, { code: 112 });
  t.equal(await unread(), NEW.length);

  await until(() => state.received === NEW.length);
  await markAsRead();
  t.equal(await unread(), 0, 'a click on the new messages counts');
});
