import t from 'tap';
import { TrustedProxies, validateProxy } from '../../src/net/trusted-proxies.js';

const PROXY = { ip: '10.0.0.7', port: 40000 };
const header = (xForwardedFor: string, forwarded = '') => ({ xForwardedFor, forwarded });

t.test('TrustedProxies: trusts only the listed IPv4 and IPv6 addresses and networks', async (t) => {
  const proxies = new TrustedProxies(['10.0.0.0/8', '192.0.2.1', '2001:db8::/32', '::1']);
  for (const ip of ['10.255.0.1', '192.0.2.1', '2001:db8:1::1', '::1']) t.ok(proxies.trusts(ip), ip);
  for (const ip of ['11.0.0.1', '192.0.2.2', '2001:db9::1', '::2', 'unknown']) t.notOk(proxies.trusts(ip), ip);
  t.ok(new TrustedProxies([]).none);
});

t.test('validateProxy: reports invalid addresses and networks', async (t) => {
  for (const good of ['10.0.0.0/8', '10.0.0.1', '::1', 'fe80::/10', '0.0.0.0/0']) t.equal(validateProxy(good), null);
  t.match(validateProxy('proxy.example'), /"proxy.example" is not an IP address/);
  t.match(validateProxy('10.0.0.0/33'), /the part after "\/" must be 0 to 32/);
  t.match(validateProxy('10.0.0.0/'), /is not a valid network/);
  t.match(validateProxy('10.0.0.0/8/8'), /is not an IP address/);
});

t.test('TrustedProxies: reads X-Forwarded-For from the right up to the first untrusted address', async (t) => {
  const proxies = new TrustedProxies(['10.0.0.0/8']);
  t.strictSame(proxies.clientOf(PROXY, header('198.51.100.9')), { ip: '198.51.100.9', port: 0 });
  t.strictSame(
    proxies.clientOf(PROXY, header('6.6.6.6, 198.51.100.9')),
    { ip: '198.51.100.9', port: 0 },
    'an address added by the client is ignored',
  );
  t.strictSame(proxies.clientOf(PROXY, header('198.51.100.9:81, 10.1.1.1')), { ip: '198.51.100.9', port: 81 });
  t.strictSame(
    proxies.clientOf(PROXY, header('10.2.2.2,10.1.1.1')),
    { ip: '10.2.2.2', port: 0 },
    'the leftmost address is used if all are trusted',
  );
  t.strictSame(proxies.clientOf(PROXY, header('6.6.6.6, unknown, 10.1.1.1')), { ip: '10.1.1.1', port: 0 });
  t.strictSame(proxies.clientOf(PROXY, header('')), PROXY);
  t.strictSame(proxies.clientOf(PROXY, header('"[2001:db8::5]:99"')), { ip: '2001:db8::5', port: 99 });
  const stranger = { ip: '198.51.100.1', port: 5 };
  t.strictSame(
    proxies.clientOf(stranger, header('10.0.0.1', 'for=10.0.0.1')),
    stranger,
    'headers from an untrusted peer are ignored',
  );
});

t.test('TrustedProxies: falls back to Forwarded if X-Forwarded-For is absent', async (t) => {
  const proxies = new TrustedProxies(['10.0.0.0/8']);
  const of = (text: string) => proxies.clientOf(PROXY, header('', text));
  t.strictSame(of('for=198.51.100.9;proto=https;by=10.0.0.1'), { ip: '198.51.100.9', port: 0 });
  t.strictSame(of('proto=https; For="[2001:db8::5]:4711"'), { ip: '2001:db8::5', port: 4711 });
  t.strictSame(of('for=6.6.6.6, for=198.51.100.9;host="a,b;for=9.9.9.9", for=10.1.1.1'), {
    ip: '198.51.100.9',
    port: 0,
  });
  t.strictSame(of('for=6.6.6.6, proto=http'), PROXY, 'an element without for= ends the chain');
  t.strictSame(of('for=_hidden, for=10.1.1.1'), { ip: '10.1.1.1', port: 0 });
  t.strictSame(proxies.clientOf(PROXY, header('198.51.100.9', 'for=6.6.6.6')), { ip: '198.51.100.9', port: 0 });
});

t.test(
  'TrustedProxies: unclosed quotes in Forwarded neither hide the element that the proxy appends nor slow down parsing',
  async (t) => {
    const proxies = new TrustedProxies(['10.0.0.0/8']);
    const of = (text: string) => proxies.clientOf(PROXY, header('', text)).ip;
    t.equal(of('for="6.6.6.6, for=198.51.100.9'), '198.51.100.9');
    t.equal(of('host="a;for=6.6.6.6;";for=198.51.100.9'), '198.51.100.9');
    // Scanning to the end from each quote would take minutes.
    t.equal(of(`${'\\"'.repeat(100_000)}, for=198.51.100.9`), '198.51.100.9');
  },
);
