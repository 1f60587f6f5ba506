/** A child process for open.test.ts, which sets its resource limits. It prints its results as JSON. */
import { closeSync, openSync } from 'node:fs';
import { Model } from './model.js';
import { entry, open } from './stores.js';

const [action, directory] = process.argv.slice(2);

function takeAllDescriptors(): number[] {
  const taken: number[] = [];
  try {
    for (;;) taken.push(openSync('/dev/null', 'r'));
  } catch {
    return taken;
  }
}

/** Opens the store with more and more free descriptors, and returns the error of each attempt until one succeeds. */
async function openWithFewDescriptors(): Promise<string[]> {
  const taken = takeAllDescriptors();
  const errors: string[] = [];
  for (const descriptor of taken) {
    const store = await open(directory).catch((error: Error) => void errors.push(error.message));
    if (store) {
      await store.close();
      break;
    }
    closeSync(descriptor);
  }
  return errors;
}

/** Writes until a write fails, and returns the number of batches that were acknowledged. */
async function writeUntilFailure(): Promise<object> {
  const store = await open(directory);
  const model = new Model();
  let acknowledged = 0;
  for (;;) {
    await Promise.race([model.append(store, [entry(acknowledged, new Uint8Array(10_000))]), store.failed]);
    if (store.failure !== null) break;
    acknowledged++;
  }
  await store.close();
  return { acknowledged, error: store.failure.message };
}

/**
 * Lists the channels from the middle while only the last tables are open and no descriptor is free. The descriptors return
 * after the first attempt. Returns the first character of each name.
 */
async function listWithoutDescriptors(): Promise<object> {
  const store = await open(directory, [], { maxVerifiedBytes: 0 });
  const list = (after, limit) => new Promise((resolve) => store.list(after, limit, resolve));
  await list('x', 1);
  const taken = takeAllDescriptors();
  const listing = list('b', 3);
  await store.reader.queue.settled();
  for (const descriptor of taken) closeSync(descriptor);
  const page = await Promise.race([listing, store.failed]);
  await store.close();
  return { listed: page?.map(({ channel }) => channel[0]), error: store.failure?.message };
}

const actions: Record<string, () => Promise<unknown>> = {
  descriptors: openWithFewDescriptors,
  list: listWithoutDescriptors,
  write: writeUntilFailure,
  open: () => open(directory).catch((error: Error) => error.message),
};
const output = process.stdout;
output.write(JSON.stringify(await actions[action]()));
