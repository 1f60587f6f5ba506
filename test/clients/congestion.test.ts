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
  const outcomes: Promise<string>[] = [];
  const call = () =>
    transport.retry({ maxAttempts: 1 }, attempt).catch(({ code, executed }) => `${code}, executed: ${executed}`);
  /** Starts further calls, and returns the number of attempts in flight. */
  function start(calls: number): number {
    outcomes.push(...Array.from({ length: calls }, call));
    return inFlight.length;
  }
  start(count);
  async function confirmFastCall(): Promise<void> {
    now += 100;
    await transport.retry({ timeoutSeconds: 0.01 }, async () => {});
  }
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
  return { round, drain, start, confirmFastCall };
}

t.test('lumesh-client: halves its requests in flight after slow refusals or timeouts, and then recovers', async (t) => {
  const { round, drain, start } = startBacklog(t, 0);
  for (let cycle = 0; cycle < 2; cycle++) {
    start(1600);
    t.equal(await round(0.1, overloaded), 256, 'fast refusals change nothing');
    for (const count of [128, 64]) t.equal(await round(1, overloaded), count);
    for (const count of [32, 16, 16]) t.equal(await round(2, timeout), count);
    t.equal(await round(1), 17);
    for (const count of [34, 68, 136, 256]) t.equal(await round(0.1), count);
    await drain(0);
  }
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

t.test('lumesh-client: keeps its limit while writes time out on a slow disk', async (t) => {
  const writeTimeout = new LumeshError({ code: 'overloaded', message: '', retry: true });
  const { round, drain } = startBacklog(t, 1800);
  for (let i = 0; i < 3; i++) t.equal(await round(2, writeTimeout), 256);
  await drain(0);
});

for (const error of [overloaded, timeout]) {
  t.test(`lumesh-client: keeps its limit if calls fail with ${error.code} while others are fast`, async (t) => {
    const { round, drain, start, confirmFastCall } = startBacklog(t, 200);
    for (let i = 0; i < 3; i++) {
      await confirmFastCall();
      await round(4, error);
      t.equal(start(200), 200);
    }
    await drain(0);
  });

  t.test(`lumesh-client: keeps its limit if only a few calls are in flight and fail with ${error.code}`, async (t) => {
    const { round, drain, start } = startBacklog(t, 0);
    for (let i = 0; i < 5; i++) {
      start(50);
      await round(4, error);
    }
    t.equal(start(256), 256);
    await drain(0);
  });
}
