/** fast-check with a fixed seed, so that runs are reproducible. Use `SEED=2 npm test` to try other inputs. */
import * as fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env.SEED ?? 1) });

export default fc;
