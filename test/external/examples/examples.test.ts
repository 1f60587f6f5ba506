/** Runs every example with its backend and a real node, and checks the output of its demo. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { PYTHON_ENV } from '../../clients/driver.js';
import { missing } from '../../support/missing.js';
import { postgresIsMissing } from '../outbox/postgres.js';

const folder = new URL('../../../examples/', import.meta.url);

/** The expected output of each demo. */
const EXPECTED: Readonly<Record<string, readonly (string | RegExp)[]>> = {
  'message-center': [
    'phone: logged in as Ann',
    'pc: logged in as Ann',
    'tablet: logged in as Ann',
    "Bob's phone: logged in as Bob",
    'intruder: rejected: invalid token',
    'backend: "Your parcel has arrived" to user 1001 reached 3 device(s)',
    'phone: got "Your parcel has arrived"',
    'pc: got "Your parcel has arrived"',
    'tablet: got "Your parcel has arrived"',
    'backend: "Hello Bob" to user 1002 reached 1 device(s)',
    'Bob\'s phone: got "Hello Bob"',
  ],
  'live-comments': [
    'Bob comments',
    'A guest joins later and sees Bob: What a goal!',
    'The guest comments (rejected: log in first)',
    'Ann turns slow mode on',
    'Eve comments',
    'Eve comments (rejected: slow mode allows one comment every 60 seconds)',
    'Ann mutes Eve',
    'Ann turns slow mode off',
    'Eve comments (rejected: you are muted)',
    "The guest sees Bob's gift: a crown",
    'Bob likes the video',
    'The guest sees 1 like and 4 viewers',
    'Ann starts a poll',
    'Bob votes for choice 1',
    'Bob votes for choice 2 (rejected: you have already voted)',
    'The guest sees the totals 1:0',
    'To watch in a browser, open http://127.0.0.1:',
  ],
  auction: [
    'backend: open the vase: {"opened":true}',
    'Ann bids 150',
    'Bob bids 120 (rejected: the bid must exceed 150)',
    'Bob bids 200',
    'backend: close the vase: {"closed":true}',
    'Ann bids 250 (rejected: the lot is not open)',
    'Ann sees the vase sold to Bob for 200',
    'order: Bob pays 200 for the vase',
    /^To bid in a browser, open http:\/\/127\.0\.0\.1:\d+\/$/,
  ],
  'market-data': [
    /^visitor: BTC-USD is at [1-9][0-9.]*$/,
    /^visitor: ETH-USD is at [1-9][0-9.]*$/,
    'visitor: cannot subscribe to orders: authentication required',
    'visitor: a forged token is rejected',
    'trader 7: signed in',
    'trader 8: signed in',
    'trader 7: order 1, 2 BTC-USD, filled',
    'trader 8: order 2, 5 XAU-USD, filled',
  ],
  payments: [
    'Dan adds a payment from Hill Farm: The transaction was rolled back, together with its message.',
    'Dan adds a payment from Lake Garage: committed as version 1',
    'Eve receives version 1: 4200 cents from Lake Garage',
    'Dan removes Eve, who is disconnected: unauthorized',
    /^To see the dashboard, open http:\/\/127\.0\.0\.1:\d+\/$/,
  ],
  'python-worker': [
    'worker 1: crashing during cat.png',
    'worker 2: attempt 2 resized cat.png',
    'worker 2: attempt 1 resized bird.png',
    'worker 2: attempt 1 failed: notes.txt is not an image',
    'worker 2: attempt 2 failed: notes.txt is not an image',
    'worker 2: attempt 3 failed: notes.txt is not an image',
    'jobs:dead has {"image":"notes.txt"}',
  ],
  'iot-tcp': [
    'meter-1: welcome',
    'meter-1: reading 1 is stored',
    'meter-1: reading 2 is stored',
    'meter-1: reading 3 is stored',
    'meter-1: a NaN reading is rejected: invalid reading',
    'backend: "close" to valve-7 was delivered',
    'valve-7: got {"command":"close"}',
    'backend: "close" to valve-8 was not delivered',
    'meter-2: rejected: invalid key',
    'backend: stored 21.5, 22, 22.5 for meter-1',
  ],
};

t.test('Examples: each one has the required files and an expected output', async (t) => {
  const names = readdirSync(folder).filter((name) => existsSync(new URL(`${name}/demo.mjs`, folder)));
  t.strictSame(names.sort(), Object.keys(EXPECTED).sort());
  for (const name of names) {
    const scripts = readFileSync(new URL(`${name}/lumesh.yaml`, folder), 'utf8').match(/lua\/\w+\.lua/g) ?? [];
    for (const file of ['README.md', 'backend.mjs', ...scripts]) {
      t.ok(existsSync(new URL(`${name}/${file}`, folder)), `${name}/${file}`);
    }
    const readme = readFileSync(new URL(`${name}/README.md`, folder), 'utf8');
    t.ok(readme.includes(`npm run example ${name}`), `${name}/README.md shows how to run the example`);
  }
});

const SKIP_REASONS = {
  payments: postgresIsMissing,
  'python-worker': missing('python3', '-c', 'import aiohttp, urllib3'),
};

// The Python worker inherits this variable.
process.env.PYTHONPATH = PYTHON_ENV.PYTHONPATH;

// The examples run in parallel because they mostly wait for processes to start.
t.jobs = 4;
const { startExample } = await import(fileURLToPath(new URL('run.mjs', folder)));
for (const [name, lines] of Object.entries(EXPECTED)) {
  const skip = SKIP_REASONS[name] ?? false;
  t.test(`Examples: the ${name} demo prints the expected output`, { skip }, async (t) => {
    const example = await startExample(name, { free: true });
    t.teardown(() => example.stop());
    const { demo } = await import(fileURLToPath(new URL(`${name}/demo.mjs`, folder)));
    const output: string[] = [];
    await demo(example, (line: string) => void output.push(line));
    t.match(output, lines);
    t.equal(output.length, lines.length);
  });
}
