import { setTimeout as delay } from 'node:timers/promises';
import t from 'tap';

const unreferencedTimer = () => delay(50, 'fired', { ref: false });

await t.test('Test setup: a test can await an unreferenced timer', async (t) => {
  t.equal(await unreferencedTimer(), 'fired');
});

t.test('Test setup: a later, nested test can await an unreferenced timer', async (t) => {
  await t.test('nested', async (t) => t.equal(await unreferencedTimer(), 'fired'));
});
