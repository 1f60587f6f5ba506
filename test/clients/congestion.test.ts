import t, { type Test } from 'tap';

const load = (name: string) => import(new URL(`../../clients/typescript/dist/${name}.js`, import.meta.url).href);
const [{ Transport }, { LumeshError }] = await Promise.all([load('transport'), load('error')]);
const overloaded = new LumeshError({ code: 'overloaded', message: '', retry: true, executed: false });
const timeout = new LumeshError({ code: 'timeout', message: '', retry: true }, { cause: new Error('aborted') });

/** Starts calls on a virtual clock. `round` ends the attempts in flight, and returns the number of those that follow. */
function startBacklog(t: Test, count: number) {
  let now = 0;
  globalThis.performance.now = () => now;
  t.teardown(() => void Reflect.deleteProperty(performance, 'now'));
  const transport = new Transport({});
  const inFlight: ((error?: Error) => void)[] = [];
  const attempt = () =>
    new Promise((resolve, reject) => inFlight.push((error) => (error ? reject(error) : resolve('confirmed'))));
  const outcomes = Array.from({ length: count }, () =>
    transport.retry({ maxAttempts: 1 }, attempt).catch(({ code, executed }) => `${code}, executed: ${executed}`),
  );
  async function round(seconds: number, error?: Error): Promise<number> {
    now += seconds * 1000;
    for (const finish of inFlight.splice(0)) finish(error);
    await new Promise(setImmediate);
    return inFlight.length;
  }
  async function drain(seconds: number) {
    while (inFlight.length > 0) await round(seconds);
    return { outcomes: [...new Set(await Promise.all(outcomes))], seconds: now / 1000 };
  }
  return { round, drain };
}

t.test('lumesh-client: halves its requests in flight after slow refusals or timeouts, and then recovers', async (t) => {
  const { round, drain } = startBacklog(t, 1600);
  t.equal(await round(0.1, overloaded), 256, 'fast refusals change nothing');
  for (const count of [128, 64]) t.equal(await round(1, overloaded), count);
  for (const count of [32, 16, 16]) t.equal(await round(2, timeout), count);
  t.equal(await round(1), 17);
  for (const count of [34, 68, 136, 256]) t.equal(await round(0.1), count);
  await drain(0);
});

t.test('lumesh-client: during an overload, sends no waiting call whose response would be late', async (t) => {
  const outcomes = ['overloaded, executed: false', 'confirmed', 'timeout, executed: false'];
  const { round, drain } = startBacklog(t, 6 * 256);
  await round(1, overloaded);
  t.strictSame(await drain(7), { outcomes, seconds: 22 });
});

t.test('lumesh-client: keeps its limit after a frozen node, unless later attempts time out too', async (t) => {
  const { round, drain } = startBacklog(t, 3 * 256);
  for (const count of [256, 128]) t.equal(await round(10, timeout), count);
  await drain(0);
});

t.test('lumesh-client: sends fast calls that have waited behind slow ones', async (t) => {
  const { round, drain } = startBacklog(t, 4 * 256);
  for (let i = 0; i < 3; i++) await round(8);
  t.strictSame(await drain(1), { outcomes: ['confirmed'], seconds: 25 });
});

t.test('lumesh-client: completes a backlog that takes 25 seconds', async (t) => {
  for (const rounds of [5, 10])
    t.strictSame(await startBacklog(t, rounds * 256).drain(25 / rounds), { outcomes: ['confirmed'], seconds: 25 });
});
