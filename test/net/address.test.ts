import t from 'tap';
import { endpointText, ipOfBytes, parseEndpoint, plainIp } from '../../src/net/address.js';

t.test('Address: every notation of an IP address has the same canonical form', async (t) => {
  t.equal(plainIp('1.2.3.4'), '1.2.3.4');
  t.equal(plainIp('::ffff:1.2.3.4'), '1.2.3.4');
  t.equal(plainIp('::ffff:102:304'), '1.2.3.4');
  t.equal(plainIp('2001:0DB8:0000:0000:0000:0000:0000:0001'), '2001:db8::1');
  t.equal(plainIp('fe80::1%eth0'), 'fe80::1');
  for (const wrong of ['', 'localhost', '1.2.3', '1.2.3.4.5', '1.2.3.400', ':::1'])
    t.equal(plainIp(wrong), null, wrong);
  t.equal(ipOfBytes(Uint8Array.of(10, 0, 0, 1)), '10.0.0.1');
  t.equal(ipOfBytes(Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 10, 0, 0, 1)), '10.0.0.1');
  t.equal(ipOfBytes(Uint8Array.of(0x20, 1, 0xd, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1)), '2001:db8::1');
  t.equal(ipOfBytes(new Uint8Array(0)), 'unknown');
});

t.test('Address: parses endpoints with and without a port', async (t) => {
  t.strictSame(parseEndpoint('1.2.3.4'), { ip: '1.2.3.4', port: 0 });
  t.strictSame(parseEndpoint('1.2.3.4:567'), { ip: '1.2.3.4', port: 567 });
  t.strictSame(parseEndpoint('2001:db8::1'), { ip: '2001:db8::1', port: 0 });
  t.strictSame(parseEndpoint('[2001:db8::1]:567'), { ip: '2001:db8::1', port: 567 });
  t.strictSame(parseEndpoint('[2001:db8::1]'), { ip: '2001:db8::1', port: 0 });
  for (const wrong of ['unknown', '_hidden', '1.2.3.4:99999', '[::1', '', 'a:1']) t.equal(parseEndpoint(wrong), null);
  t.equal(endpointText({ ip: '1.2.3.4', port: 5 }), '1.2.3.4:5');
  t.equal(endpointText({ ip: '::1', port: 5 }), '[::1]:5');
});
