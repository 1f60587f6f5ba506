/** Finds the outbox table in PostgreSQL's catalog and checks its columns. */
import type { Client } from 'pg';
import type { Format } from './format.js';

export interface Layout {
  /** The name with its schema, quoted for use in SQL. */
  readonly name: string;
  readonly payloadType: 'json' | 'jsonb';
  readonly hasErrorColumn: boolean;
  /** The SQL type of the `error` column, including its maximum length. */
  readonly errorType: string | null;
  readonly hasCreatedAt: boolean;
}

/** The table is missing or has the wrong columns. */
export class LayoutError extends Error {}

const IDENTIFIER = String.raw`(?:[\p{L}_][\p{L}\d_$]*|"(?:[^"]|"")+")`;
export const TABLE_NAME = new RegExp(`^(?:${IDENTIFIER}\\.)?${IDENTIFIER}$`, 'u');

const COLUMN_TYPES: Readonly<Record<string, readonly string[]>> = {
  id: ['bigint', 'integer'],
  payload: ['jsonb', 'json'],
  created_at: ['timestamp with time zone', 'timestamp without time zone'],
  error: ['text', 'character varying'],
};

const DESCRIBE = `
  SELECT format('%s.%I', relnamespace::regnamespace, relname) AS name,
    (SELECT json_object_agg(attname, atttypid::regtype::text) FROM pg_attribute WHERE attrelid = c.oid) AS columns,
    (SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = c.oid AND attname = 'error') AS "errorType",
    row_security_active(c.oid) AND NOT EXISTS (
      SELECT FROM pg_policy, unnest(polroles) AS grantee
      WHERE polrelid = c.oid AND polcmd IN ('d', '*') AND (grantee = 0 OR pg_has_role(grantee, 'USAGE'))
    ) AS "lacksPolicy"
  FROM pg_class c WHERE c.oid = to_regclass($1)`;

interface Description {
  readonly name: string;
  readonly columns: Readonly<Record<string, string>>;
  readonly errorType: string | null;
  readonly lacksPolicy: boolean;
}

export async function readLayout(client: Client, table: string, format: Format): Promise<Layout> {
  const { rows } = await client.query<Description>(DESCRIBE, [table]);
  const statement = format.createTable(table);
  if (rows.length === 0)
    throw new LayoutError(
      `the table ${table} does not exist; name another with --table, or create it:\n\n${statement}`,
    );
  const [{ name, columns, errorType, lacksPolicy }] = rows;
  const has = (column: string): boolean => COLUMN_TYPES[column]?.includes(columns[column]) ?? column in columns;
  const wrong = format.requiredColumns.find((column) => !has(column));
  if (wrong !== undefined) {
    const problem = wrong in columns ? `has the type ${columns[wrong]}` : 'is missing';
    const hint =
      wrong === 'error' && 'partition' in columns ? "pass --format centrifugo for Centrifugo's table, or " : '';
    throw new LayoutError(`the column ${wrong} of ${name} ${problem}; ${hint}use this definition:\n\n${statement}`);
  }
  if (lacksPolicy)
    throw new Error(`row-level security does not let this role delete from ${name}; create a policy for the role`);
  const payloadType = columns.payload === 'json' ? 'json' : 'jsonb';
  return { name, payloadType, hasErrorColumn: has('error'), errorType, hasCreatedAt: has('created_at') };
}
