/** Checks that the database assigns a table's IDs in the order of the inserts, because the relay sends rows in ID order. */
import type { Client } from 'pg';

interface Sequence {
  readonly name: string;
  /** True for `GENERATED ALWAYS`, which refuses the IDs that an application assigns. */
  readonly isAlways: boolean;
  readonly increment: number;
  readonly cache: number;
  readonly cycles: boolean;
}

/**
 * Finds the sequence of an identity column, or of a default that is only a call of `nextval`. With `IN` instead of the array,
 * PostgreSQL would run the subquery once for each sequence in the database.
 */
const SEQUENCE_OF_ID = `
  SELECT seqrelid::regclass::text AS name, attidentity = 'a' AS "isAlways",
    seqincrement::float8 AS increment, seqcache::float8 AS cache, seqcycle AS cycles
  FROM pg_attribute JOIN pg_sequence ON seqrelid = ANY (ARRAY(
    SELECT objid FROM pg_depend
    WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid = attrelid AND refobjsubid = attnum AND deptype = 'i'
    UNION ALL
    SELECT refobjid FROM pg_attrdef JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = pg_attrdef.oid
    WHERE adrelid = attrelid AND adnum = attnum AND pg_get_expr(adbin, adrelid) ~ '^nextval[(][^()]*[)]$'))
  WHERE attrelid = $1::text::regclass AND attname = 'id'`;

/** Returns why the IDs may be out of order, with the remedy, or null. */
export async function idOrderProblem(client: Client, table: string): Promise<string | null> {
  const sequence: Sequence | undefined = (await client.query<Sequence>(SEQUENCE_OF_ID, [table])).rows[0];
  const flaw = sequence === undefined ? 'the column id does not take its values from a sequence' : flawOf(sequence);
  if (flaw === null) return null;
  const remedy =
    sequence === undefined
      ? `ALTER TABLE ${table} ALTER id DROP DEFAULT, ALTER id ADD GENERATED ALWAYS AS IDENTITY`
      : `ALTER SEQUENCE ${sequence.name} INCREMENT 1 CACHE 1 NO CYCLE`;
  return (
    `the IDs of ${table} may not follow the order of inserts, because ${flaw}, so an older row could be delivered after a newer one. ` +
    `Let the database assign the IDs (GenerationType.IDENTITY in Hibernate), and run this while the table is empty: ${remedy}; ` +
    'or pass --trust-id-order if every insert already gets a higher ID than all earlier ones'
  );
}

function flawOf({ name, isAlways, increment, cache, cycles }: Sequence): string | null {
  if (cache > 1) return `each connection reserves ${cache} values of the sequence ${name}`;
  if (increment < 0) return `the sequence ${name} counts down`;
  if (increment > 1 && !isAlways) return `the sequence ${name} lets applications reserve blocks of ${increment} values`;
  return cycles ? `the sequence ${name} restarts after its maximum` : null;
}
