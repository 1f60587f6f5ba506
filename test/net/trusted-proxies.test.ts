import t from 'tap';
import { TrustedProxies, validateProxy } from '../../src/net/trusted-proxies.js';

const PROXY = { ip: '10.0.0.7', port: 40000 };
const header = (xForwardedFor: string, forwarded = '') => ({ xForwardedFor, forwarded });

t.test('addresses and networks of both families are trusted, others not', async (t) => {
  const proxies = new TrustedProxies(['10.0.0.0/8', '192.0.2.1', '2001:db8::/32', '::1']);
  for (const ip of ['10.255.0.1', '192.0.2.1', '2001:db8:1::1', '::1']) t.ok(proxies.trusts(ip), ip);
  for (const ip of ['11.0.0.1', '192.0.2.2', '2001:db9::1', '::2', 'unknown']) t.notOk(proxies.trusts(ip), ip);
  t.ok(new TrustedProxies([]).none);
});

t.test('what is no address and no network is named', async (t) => {
  for (const good of ['10.0.0.0/8', '10.0.0.1', '::1', 'fe80::/10', '0.0.0.0/0']) t.equal(validateProxy(good), null);
  t.match(validateProxy('proxy.example'), /"proxy.example" is no address/);
  t.match(validateProxy('10.0.0.0/33'), /the part after "\/" must be 0 to 32/);
  t.match(validateProxy('10.0.0.0/'), /is no network/);
  t.match(validateProxy('10.0.0.0/8/8'), /is no address/);
});

t.test('X-Forwarded-For is read from the right, as far as trusted proxies wrote it', async (t) => {
  const proxies = new TrustedProxies(['10.0.0.0/8']);
  t.same(proxies.clientOf(PROXY, header('198.51.100.9')), { ip: '198.51.100.9', port: 0 });
  t.same(
    proxies.clientOf(PROXY, header('6.6.6.6, 198.51.100.9')),
    { ip: '198.51.100.9', port: 0 },
    'not what a client claims',
  );
  t.same(proxies.clientOf(PROXY, header('198.51.100.9:81, 10.1.1.1')), { ip: '198.51.100.9', port: 81 });
  t.same(proxies.clientOf(PROXY, header('10.2.2.2,10.1.1.1')), { ip: '10.2.2.2', port: 0 }, 'all trusted: the first');
  t.same(proxies.clientOf(PROXY, header('6.6.6.6, unknown, 10.1.1.1')), { ip: '10.1.1.1', port: 0 });
  t.same(proxies.clientOf(PROXY, header('')), PROXY);
  t.same(proxies.clientOf(PROXY, header('"[2001:db8::5]:99"')), { ip: '2001:db8::5', port: 99 });
  const stranger = { ip: '198.51.100.1', port: 5 };
  t.same(proxies.clientOf(stranger, header('10.0.0.1', 'for=10.0.0.1')), stranger, 'from others it is ignored');
});

t.test('Forwarded is read the same way where there is no X-Forwarded-For', async (t) => {
  const proxies = new TrustedProxies(['10.0.0.0/8']);
  const of = (text: string) => proxies.clientOf(PROXY, header('', text));
  t.same(of('for=198.51.100.9;proto=https;by=10.0.0.1'), { ip: '198.51.100.9', port: 0 });
  t.same(of('proto=https; For="[2001:db8::5]:4711"'), { ip: '2001:db8::5', port: 4711 });
  t.same(of('for=6.6.6.6, for=198.51.100.9;host="a,b;for=9.9.9.9", for=10.1.1.1'), { ip: '198.51.100.9', port: 0 });
  t.same(of('for=6.6.6.6, proto=http'), PROXY, 'an element that does not name its client ends it');
  t.same(of('for=_hidden, for=10.1.1.1'), { ip: '10.1.1.1', port: 0 });
  t.same(proxies.clientOf(PROXY, header('198.51.100.9', 'for=6.6.6.6')), { ip: '198.51.100.9', port: 0 });
});

t.test(
  'what a client puts into Forwarded hides nothing that a proxy writes behind it, and takes no time',
  async (t) => {
    const proxies = new TrustedProxies(['10.0.0.0/8']);
    const of = (text: string) => proxies.clientOf(PROXY, header('', text)).ip;
    t.equal(of('for="6.6.6.6, for=198.51.100.9'), '198.51.100.9');
    t.equal(of('host="a;for=6.6.6.6;";for=198.51.100.9'), '198.51.100.9');
    // With a look to the end from each quote this would take minutes.
    t.equal(of(`${'\\"'.repeat(100_000)}, for=198.51.100.9`), '198.51.100.9');
  },
);
