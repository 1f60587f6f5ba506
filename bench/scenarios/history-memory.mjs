/**
 * Memory used by history. Idle channels are compressed, so messages are distinct, chat-like JSON with English text from docs/.
 * A warm-up on small channels keeps compiled code and heap growth out of the result.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { publishRequest } from '../clients/grpc.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { COLD_WINDOW, publishAll } from '../lib/publish-flood.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const STREAMS = quick ? 5000 : 100_000;
const KEPT = 10;
const MEGABYTE = 1e6;
const SETTLE_MS = quick ? 1000 : 15_000;
/** Small enough to avoid publish timeouts on a busy machine. */
const WINDOW = 512;

async function figure(api, name) {
  const text = await (await fetch(`http://127.0.0.1:${api}/metrics`)).text();
  return Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1]);
}

async function settledMemory(api) {
  for (let before = 0, now = 1; now !== before; ) {
    before = now;
    await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
    now = await figure(api, 'lumesh_history_bytes');
  }
  return figure(api, 'process_resident_memory_bytes');
}

const docs = new URL('../../docs/', import.meta.url);
const texts = readdirSync(docs).filter((name) => name.endsWith('.md'));
const text = texts.map((name) => readFileSync(new URL(name, docs), 'latin1').replace(/[^\w.,:?!-]+/g, ' ')).join(' ');
let written = 0;

function message() {
  written++;
  const user = ['anna', 'ben', 'chloe', 'dimitri', 'emine'][(written * 7) % 5];
  const head = `{"id":${4_000_000 + written},"user":"${user}","at":${1_766_500_000_000 + written * 37},"text":"`;
  const from = (written * 7919) % (text.length - 128);
  return `${head}${text.slice(from, from + 126 - head.length)}"}`;
}

/** Returns one publish request for each of `count` channels. */
const messages = (name, count) => Array.from({ length: count }, (_, i) => publishRequest(`${name}${i}`, message()));

async function run() {
  // The container image sets this too.
  process.env.MALLOC_MMAP_THRESHOLD_ = '131072';
  const rules = '[{channels: ["kept.*"], size: 1000}, {channels: ["passing.*"], size: 10}]';
  const node = await startLumesh(3, { history: rules, historyBytes: 4e9 });
  const [port] = node.grpcs;
  const some = messages('passing.', 1000);
  await publishAll(port, some, (sent) => sent >= 20 * some.length, COLD_WINDOW);
  await publishAll(port, some, (sent) => sent >= STREAMS * KEPT, WINDOW);
  const before = await settledMemory(node.apis[1]);
  const filled = await figure(node.apis[1], 'lumesh_history_entries');
  for (let i = 0; i < KEPT; i++)
    await publishAll(port, messages('kept.m-', STREAMS), (sent) => sent >= STREAMS, i === 0 ? COLD_WINDOW : WINDOW);
  const entries = (await figure(node.apis[1], 'lumesh_history_entries')) - filled;
  if (entries !== STREAMS * KEPT)
    throw new Error(`expected node 2 to retain ${STREAMS * KEPT} messages, found ${entries}`);
  const megabytes = ((await settledMemory(node.apis[1])) - before) / MEGABYTE;
  await node.stop();
  return { megabytes };
}

export const historyMemory = {
  title: 'History memory',
  description:
    '100,000 channels retain 10 messages of 128 bytes each, with `MALLOC_MMAP_THRESHOLD_=131072` as in the container image.',
  systems: [LUMESH],
  rounds: 1,
  metrics: { megabytes: lower('Growth in resident memory per node, MB') },
  run,
};
