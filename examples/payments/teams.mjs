/** The queries for a team's payments and members. Each change returns the message that the team's pages receive. */
import { Refusal } from '../serve.mjs';
import { enqueue } from './transactions.mjs';

const MAX_CENTS = 100_000_000;
/** The status that a payment must have before it can get each other status. */
const PREVIOUS_STATUS = new Map(Object.entries({ paid: 'pending', failed: 'pending', refunded: 'paid' }));
const COLUMNS = 'id, customer, cents, status';

const isBetween = (value, min, max) => Number.isInteger(value) && value >= min && value <= max;

export async function checkMember(db, { team, user }) {
  const { rowCount } = await db.query('SELECT FROM members WHERE team = $1 AND name = $2 AND active', [team, user]);
  if (rowCount === 0) throw new Refusal(403, 'You are not a member of this team.');
}

/** Reads everything in one statement, so that the version and the data come from the same snapshot. */
export async function readTeam(db, team) {
  const { rows } = await db.query(
    `WITH latest AS (SELECT ${COLUMNS} FROM payments WHERE team = $1 ORDER BY id DESC LIMIT 10),
          totals AS (SELECT status, count(*), sum(cents) AS cents FROM payments WHERE team = $1 GROUP BY status)
     SELECT name, to_json(version) AS version,
       (SELECT coalesce(json_agg(latest ORDER BY id DESC), '[]') FROM latest) AS payments,
       (SELECT coalesce(json_object_agg(status, totals), '{}') FROM totals) AS totals,
       (SELECT json_object_agg(name, active ORDER BY name) FROM members WHERE team = $1) AS members
     FROM teams WHERE id = $1`,
    [team],
  );
  return rows[0];
}

export async function addPayment(db, { team }, { customer, cents }) {
  if (typeof customer !== 'string' || !isBetween(customer.length, 1, 100))
    throw new Refusal(400, '"customer" must be a string of 1 to 100 characters.');
  if (!isBetween(cents, 1, MAX_CENTS)) throw new Refusal(400, `"cents" must be an integer from 1 to ${MAX_CENTS}.`);
  const insert = `INSERT INTO payments (team, customer, cents) VALUES ($1, $2, $3) RETURNING ${COLUMNS}`;
  const { rows } = await db.query(insert, [team, customer, cents]);
  return { payment: rows[0] };
}

export async function setStatus(db, { team }, { id, status }) {
  const previousStatus = PREVIOUS_STATUS.get(status);
  if (!previousStatus) throw new Refusal(400, '"status" must be paid, failed or refunded.');
  if (!isBetween(id, 1, 2 ** 31 - 1)) throw new Refusal(400, '"id" must be the number of a payment.');
  const update = `UPDATE payments SET status = $1 WHERE team = $2 AND id = $3 AND status = $4 RETURNING ${COLUMNS}`;
  const { rows } = await db.query(update, [status, team, id, previousStatus]);
  if (rows.length === 0) throw new Refusal(409, `The team has no ${previousStatus} payment #${id}.`);
  return { payment: rows[0], previousStatus };
}

export async function setMember(db, { team, user }, { name, active }) {
  if (typeof name !== 'string' || typeof active !== 'boolean')
    throw new Refusal(400, '"name" must be a string, and "active" must be true or false.');
  if (name === user) throw new Refusal(409, 'You cannot change your own membership.');
  const update = 'UPDATE members SET active = $1 WHERE team = $2 AND name = $3';
  const { rowCount } = await db.query(update, [active, team, name]);
  if (rowCount === 0) throw new Refusal(404, 'The team has no such member.');
  // The relay sends no later row until every node has closed the member's connections.
  if (!active) await enqueue(db, 'tokens.revoke', { user: name });
  return { member: { name, active } };
}
