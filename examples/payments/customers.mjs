/** Simulates customers, so that the dashboard changes without any input. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { addPayment, setStatus } from './teams.mjs';
import { changeTeam } from './transactions.mjs';

const CUSTOMERS = ['Harbor Hotel', 'Corner Bakery', 'Station Kiosk', 'Garden Cafe', 'City Library', 'River Bistro'];
const PAUSE_MS = 2000;

async function pay(team) {
  const order = { customer: CUSTOMERS[randomInt(CUSTOMERS.length)], cents: randomInt(2000, 50_000) };
  const { payment } = await changeTeam(team, (db) => addPayment(db, { team }, order));
  await sleep(PAUSE_MS);
  const status = randomInt(8) === 0 ? 'failed' : 'paid';
  await changeTeam(team, (db) => setStatus(db, { team }, { id: payment.id, status }));
}

export async function simulateCustomers(team) {
  for (;;) {
    await pay(team).catch((error) => console.error(`a simulated payment was not completed: ${error.message}`));
    await sleep(PAUSE_MS);
  }
}
