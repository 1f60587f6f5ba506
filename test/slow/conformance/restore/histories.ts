/** Writes channels, maps and streams around a backup, restores it, and remembers the positions that clients had received. */
import { tokenOf } from '../../../node/tokens.js';
import { LISTENERS, type RestorableCluster } from './restorable-cluster.js';
import { requestOnce } from './subscribers.js';

export const KEPT = ['kept-1', 'kept-2'];
const LOST = ['lost-3', 'lost-4', 'lost-5'];
/** With these numbers of new messages, the log ends before the last lost offset, at it, or after it. */
const ADDED = [0, 1, 3, 4];

/** What the writes of one phase have returned last. */
interface Marks {
  readonly log: string;
  readonly short: string;
  readonly latest: string;
  readonly cache: string;
  readonly map: string;
  readonly stream: string;
}

export interface History {
  /** The suffix of the names of the channels, and the name of the stream. */
  readonly name: string;
  /** The messages after the restore, and their positions in the channel `log.NAME`. */
  readonly texts: string[];
  readonly positions: string[];
  kept: Marks;
  lost: Marks;
  /** The epochs that a Centrifugo client received when it subscribed before the lost messages. */
  subscribedEpochs: { readonly log: string; readonly map: string };
  /** The lease of the last lost message, and the ETag of the stream with the lost messages. */
  lease: string;
  etag: string;
}

export async function streamRequest(cluster: RestorableCluster, path: string, init: RequestInit = {}) {
  const headers = { authorization: `Bearer ${await tokenOf('ann')}`, 'content-type': 'text/plain', ...init.headers };
  const url = `http://${cluster.entry.addresses.clients[LISTENERS.streams]}/v1/stream/${path}`;
  const response = await fetch(url, { ...init, headers });
  return { status: response.status, headers: response.headers, text: await response.text() };
}

export const producer = (id: string, seq: number): Record<string, string> => ({
  'producer-id': id,
  'producer-epoch': '0',
  'producer-seq': String(seq),
});

/** Writes each text to the channels, the map and the stream. `firstSeq` is the next sequence number of the producer. */
async function write(cluster: RestorableCluster, name: string, texts: string[], id: string, firstSeq: number) {
  const marks: Marks[] = [];
  for (const [i, text] of texts.entries()) {
    const payload = { data: `"${text}"`, asString: false };
    const [log, short, latest, cache, map, stream] = await Promise.all([
      cluster.call('publish', { channel: `log.${name}`, ...payload, idempotencyKey: text }),
      cluster.call('publish', { channel: `short.${name}`, ...payload }),
      cluster.call('publish', { channel: `latest.${name}`, ...payload }),
      cluster.call('publish', { channel: `cache.${name}`, ...payload }),
      cluster.call('map.set', { channel: `map.${name}`, key: text, ...payload }),
      streamRequest(cluster, name, { method: 'POST', body: text, headers: producer(id, firstSeq + i) }),
    ]);
    const offset = stream.headers.get('stream-next-offset')!;
    marks.push({
      log: log.position,
      short: short.position,
      latest: latest.position,
      cache: cache.position,
      map: map.position,
      stream: offset,
    });
  }
  return marks;
}

async function writeKept(cluster: RestorableCluster, history: History): Promise<void> {
  await streamRequest(cluster, history.name, { method: 'PUT' });
  const marks = await write(cluster, history.name, KEPT, 'first', 0);
  history.kept = marks.at(-1)!;
  history.positions.push(...marks.map(({ log }) => log));
}

async function writeLost(cluster: RestorableCluster, history: History): Promise<void> {
  const { name } = history;
  const epochOf = async (subscribe: object) => (await requestOnce(cluster.entry, { subscribe })).subscribe.epoch;
  history.subscribedEpochs = {
    log: await epochOf({ channel: `log.${name}` }),
    map: await epochOf({ channel: `map.${name}`, type: 1, phase: 2 }),
  };
  history.lost = (await write(cluster, name, LOST, 'first', KEPT.length)).at(-1)!;
  const { messages } = await cluster.call('consumers.pull', { channel: `log.${name}`, consumer: 'pool', max: 10 });
  history.lease = messages.at(-1).lease;
  history.etag = (await streamRequest(cluster, `${name}?offset=-1`)).headers.get('etag')!;
}

async function writeNew(cluster: RestorableCluster, history: History): Promise<void> {
  const marks = await write(cluster, history.name, history.texts.slice(KEPT.length), 'second', 0);
  history.positions.push(...marks.map(({ log }) => log));
}

/**
 * Returns the histories after the restore. In half of them, the lost messages continue the last epoch of the backup. In the
 * others, they follow a restart, so the backup does not know their epoch.
 */
export async function restoredHistories(cluster: RestorableCluster): Promise<History[]> {
  const [sameEpoch, laterEpoch] = ['same-epoch', 'later-epoch'].map((kind) =>
    ADDED.map((added) => {
      const texts = [...KEPT, ...Array.from({ length: added }, (_, i) => `new-${KEPT.length + i + 1}`)];
      return { name: `${kind}-${added}-new`, texts, positions: [] } as unknown as History;
    }),
  );
  const all = [...sameEpoch, ...laterEpoch];
  await cluster.start();
  await Promise.all(all.map((history) => writeKept(cluster, history)));
  await cluster.backUp();
  await Promise.all(sameEpoch.map((history) => writeLost(cluster, history)));
  await cluster.restart();
  await Promise.all(laterEpoch.map((history) => writeLost(cluster, history)));
  await cluster.restore();
  await Promise.all(all.map((history) => writeNew(cluster, history)));
  return all;
}
