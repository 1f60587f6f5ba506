import { devNull } from 'node:os';
import t from 'tap';
import { checkDatabaseUrl } from '../../src/outbox/database.js';

const BASE = 'postgres://app:hunter2@db/app';

t.test('checkDatabaseUrl: names the cause of an invalid URL, but not its password', async (t) => {
  for (const [url, expected] of [
    ['postgres://app:hunter2@one:5432,two:5432/app', /^several hosts/],
    ['postgres://app:hunter2@one,two/app', /^several hosts/],
    ['postgres:///app?host=one,two', /^several hosts/],
    ['jdbc:postgresql://db/app?password=hunter2', /remove the prefix "jdbc:"/],
    ['postgresql+psycopg://app:hunter2@db/app', /remove "\+psycopg"/],
    ['mysql://app:hunter2@db/app', /must begin with postgres:/],
    [`"${BASE}"`, /remove the quotes/],
    ['Host=db;Password=hunter2', /not a list of keywords/],
    ['postgres://app:1,2/hunter2@db/app', /percent-encoded/],
    ['postgres://app:hunter2@db:port/app', /HOST:PORT/],
    [`${BASE}?sslmode=requir`, /^sslmode must be one of/],
    [`${BASE}?ssl=on`, /^replace ssl with sslmode/],
    [`${BASE}?sslmode=verify-ca`, /requires sslrootcert/],
    [`${BASE}?sslmode=require&sslrootcert=missing.pem`, /ENOENT.*missing.pem/],
  ]) {
    const problem = checkDatabaseUrl(url, {});
    t.match(problem, expected, url);
    t.notMatch(problem, 'hunter2');
  }
});

t.test('checkDatabaseUrl: reads the schemas, and lists the parameters without an effect', async (t) => {
  const schemasOf = (query: string) => checkDatabaseUrl(`${BASE}?${query}`, {}).schemas;
  t.strictSame(schemasOf('schema=My,App'), ['My,App']);
  t.strictSame(schemasOf('currentSchema=App,%20"My,""App"'), ['app', 'My,"App']);
  t.has(checkDatabaseUrl('postgres://app:a,b@c@db/app?sslmode=require&options=-c%20a%3Db&sslMode=x', {}), {
    connectionString: 'postgres://app:a,b@c@db/app?options=-c%20a%3Db&sslMode=x',
    ignored: ['sslMode'],
  });
});

t.test('checkDatabaseUrl: warns about an unusable variable, because release 0.12.0 started with it', async (t) => {
  for (const [query, env, mode, warning] of [
    ['', { PGSSLMODE: 'on' }, 'prefer', /^PGSSLMODE is ignored.*one of/],
    ['?sslmode=require', { PGSSLROOTCERT: 'system' }, 'require', /^PGSSLROOTCERT is ignored.*verify-full/],
    ['?sslmode=disable', { PGSSLROOTCERT: 'system' }, 'disable', /^PGSSLROOTCERT is ignored.*verify-full/],
    ['?sslmode=verify-full', { PGSSLROOTCERT: 'missing.pem' }, 'verify-full', /^PGSSLROOTCERT is ignored.*ENOENT/],
    ['', { PGSSLMODE: 'require', PGSSLROOTCERT: devNull }, 'verify-full', /^PGSSLROOTCERT is ignored.*empty/],
    ['', { PGSSLKEY: '.' }, 'prefer', /^PGSSLKEY is ignored.*EISDIR/],
  ]) {
    const { tls } = checkDatabaseUrl(BASE + query, env);
    t.match(tls, { mode, warnings: [warning] }, JSON.stringify(env));
    t.equal(tls?.rootCert, undefined);
  }
});

t.test('checkDatabaseUrl: does not silently stop verifying the server with sslnegotiation=direct', async (t) => {
  const tlsOf = (query: string, env = {}) => checkDatabaseUrl(`${BASE}?sslnegotiation=direct&${query}`, env).tls;
  for (const query of ['', 'sslmode=prefer', 'sslmode=allow', 'ssl=prefer'])
    t.equal(tlsOf(query).mode, 'verify-full', query);
  t.equal(tlsOf('', { PGSSLMODE: 'no-verify' }).mode, 'verify-full');
  t.match(tlsOf('sslmode=require'), { mode: 'require', warnings: [/does not verify the server/] });
  t.strictSame(tlsOf('sslmode=no-verify').warnings, []);
});
