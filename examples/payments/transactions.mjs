/** Commits a change together with its message. `lumesh outbox` later sends the message to lumesh. */
import pg from 'pg';
import { Refusal } from '../serve.mjs';

export const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, connectionTimeoutMillis: 10_000 });
// Without these listeners, a lost connection would end the process. If the connection is in use, its query fails too.
pool.on('error', (error) => console.error(`lost a connection to PostgreSQL: ${error.message}`));
pool.on('connect', (db) => db.on('error', () => {}));

async function transaction(run) {
  const db = await pool.connect();
  let rollbackError;
  try {
    await db.query('BEGIN');
    const result = await run(db);
    await db.query('COMMIT');
    return result;
  } catch (error) {
    await db.query('ROLLBACK').catch((cause) => (rollbackError = cause));
    throw error;
  } finally {
    // The pool closes a connection that is released with an error.
    db.release(rollbackError);
  }
}

/** Adds a lumesh API call to the transaction. */
export function enqueue(db, method, payload) {
  return db.query('INSERT INTO lumesh_outbox (method, payload) VALUES ($1, $2)', [method, payload]);
}

/** Runs `change` in a transaction, and publishes its result with the team's next version. */
export function changeTeam(team, change, { rollBack = false } = {}) {
  return transaction(async (db) => {
    // This statement locks the team's row until the commit, so the team's outbox rows get their IDs in commit order.
    const { rows } = await db.query('UPDATE teams SET version = version + 1 WHERE id = $1 RETURNING version', [team]);
    if (rows.length === 0) throw new Refusal(404, 'This team does not exist.');
    const data = { ...(await change(db)), version: Number(rows[0].version) };
    await enqueue(db, 'publish', { channel: `team:${team}`, data });
    if (rollBack) throw new Refusal(409, 'The transaction was rolled back, together with its message.');
    return data;
  });
}
