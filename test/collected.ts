import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Returns true if the target of `ref` is garbage-collected within 100 event-loop iterations. */
export async function isCollected(ref: WeakRef<object>): Promise<boolean> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  for (let turns = 0; turns < 100 && ref.deref() !== undefined; turns++) {
    await new Promise(setImmediate);
    collect();
  }
  return ref.deref() === undefined;
}
