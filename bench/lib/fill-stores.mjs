/**
 * Writes durable history into the data directories of a stopped cluster through the Store port, which is much faster than
 * publishing it. Each directory gets its share of the channels, as if they had been published under the settled roster.
 */
import { randomBytes } from 'node:crypto';
import { copyFileSync, linkSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';

const REPLICAS = 3;
const MESSAGE_BYTES = 128;
/** By default, this many messages of a channel share a record. Under real traffic, these are the ones that share a sync. */
const MESSAGES_PER_RECORD = 100;
const MESSAGES_PER_BATCH = 10_000;
const EPOCH = 'filled-10000001';

const ignore = () => {};
const log = { debug: ignore, info: ignore, warn: console.error, error: console.error };

async function withStore(directory, use) {
  // dist/src exists only after a build, and `--list` must work without one.
  const { openStore } = await import('../../dist/src/storage/open-store.js');
  const meter = { count: ignore, observe: ignore };
  const store = await openStore({ directory, minFreeBytes: 0, eraseSeconds: 86_400, log, meter });
  try {
    return await Promise.race([use(store), store.failed.then(() => Promise.reject(store.failure))]);
  } finally {
    await store.close();
  }
}

const write = (store, node, changes) => new Promise((resolve) => store.write({ node, changes }, resolve));

/**
 * `channels` yields `[name, number of messages]`. `rule` has the `size` and `ttlSeconds` of their history rule, and can
 * set `messagesPerRecord`.
 */
export async function fillStores(directories, channels, rule) {
  if (directories.length > REPLICAS) return fillShares(directories, [...channels], rule);
  const [first, ...others] = directories;
  await withStore(first, (store) => fill(store, channels, rule));
  for (const directory of others) {
    const node = await withStore(directory, async (store) => store.node);
    copyDatabase(first, directory);
    await withStore(directory, (store) => write(store, node, []));
  }
}

async function fillShares(directories, channels, rule) {
  const { ringOf } = await import('../../dist/src/core/history/durable/model/roster.js');
  for (const directory of directories)
    await withStore(directory, (store) => {
      const ring = ringOf(store.node.rosters.settled);
      const share = channels.filter(([name]) => ring.replicas(name).includes(store.node.nodeId));
      return fill(store, share, rule);
    });
}

async function fill(store, channels, { size, ttlSeconds, messagesPerRecord = MESSAGES_PER_RECORD }) {
  const { rosters, clock } = store.node;
  if (rosters.unsettled.length > 0) throw new Error('cannot fill the stores, because their roster has not settled');
  const { time } = clock;
  const text = Buffer.from(randomBytes(1 << 20).toString('base64'));
  const payloads = Array.from({ length: 10_000 }, (_, i) => text.subarray(i * MESSAGE_BYTES, (i + 1) * MESSAGE_BYTES));
  const entryAt = (seq) => ({ key: '', by: 1, seq, binary: false, data: payloads[seq % 10_000], headers: '', time });
  const headAt = (lastOffset) => ({
    term: rosters.settled.number,
    epochHistory: [{ epoch: EPOCH, from: 1, unverified: false }],
    firstOffset: 1,
    lastOffset,
    committed: lastOffset,
    holes: [],
    size,
    ttlMs: 1000 * ttlSeconds,
    firstTime: time,
    lastTime: time,
    touchedAt: time,
    publishers: [{ by: 1, seq: lastOffset, offset: lastOffset }],
    revision: 0,
  });
  let changes = [];
  let room = MESSAGES_PER_BATCH;
  for (const [channel, messages] of channels) {
    const stored = store.open(channel);
    for (let last = 0; last < messages; ) {
      const count = Math.min(room, messages - last);
      const operations = [];
      for (let done = 0; done < count; done += messagesPerRecord) {
        const length = Math.min(messagesPerRecord, count - done);
        const entries = [];
        for (let i = 0; i < length; i++) entries.push(entryAt(last + done + i + 1));
        operations.push({ kind: 'add', from: last + done + 1, entries });
      }
      last += count;
      room -= count;
      changes.push({ stored, operations, head: headAt(last) });
      if (room > 0) continue;
      await write(store, null, changes);
      changes = [];
      room = MESSAGES_PER_BATCH;
    }
  }
  await write(store, null, changes);
}

/** Tables are never modified, so the copy uses hard links for them. */
function copyDatabase(from, to) {
  rmSync(join(to, 'db'), { recursive: true });
  mkdirSync(join(to, 'db'));
  for (const entry of readdirSync(join(from, 'db'), { withFileTypes: true })) {
    const copy = entry.name.endsWith('.ldb') ? linkSync : copyFileSync;
    if (entry.isFile()) copy(join(from, 'db', entry.name), join(to, 'db', entry.name));
  }
  copyFileSync(join(from, 'lumesh.marker'), join(to, 'lumesh.marker'));
}
