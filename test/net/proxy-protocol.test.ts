import t from 'tap';
import { readProxyHeader } from '../../src/net/proxy-protocol.js';

const text = (line: string) => Buffer.from(line, 'latin1');
const SIGNATURE = text('\r\n\r\n\0\r\nQUIT\n');
const binary = (command: number, family: number, body: readonly number[]) =>
  Buffer.concat([SIGNATURE, Buffer.from([0x20 | command, family, body.length >> 8, body.length & 255, ...body])]);

t.test('PROXY protocol: parses version 1 headers with an IPv4, IPv6 or unknown client', async (t) => {
  const line = 'PROXY TCP4 198.51.100.9 10.0.0.1 56324 6790\r\n';
  t.strictSame(readProxyHeader(text(`${line}GET /`)), {
    is: 'header',
    length: line.length,
    client: { ip: '198.51.100.9', port: 56324 },
  });
  t.match(readProxyHeader(text('PROXY TCP6 2001:db8::5 ::1 1 2\r\n')), { client: { ip: '2001:db8::5', port: 1 } });
  t.match(readProxyHeader(text('PROXY UNKNOWN\r\n')), { is: 'header', length: 15, client: null });
  t.match(readProxyHeader(text('PROXY UNKNOWN ffff::1 ffff::2 1 2\r\n')), { client: null });
});

t.test('PROXY protocol: parses version 2 headers with an IPv4, IPv6 or unknown client', async (t) => {
  const four = binary(1, 0x11, [198, 51, 100, 9, 10, 0, 0, 1, 0xdc, 0x04, 0x1a, 0x86]);
  t.strictSame(readProxyHeader(Buffer.concat([four, text('x')])), {
    is: 'header',
    length: 28,
    client: { ip: '198.51.100.9', port: 56324 },
  });
  const six = [0x20, 1, 0xd, 0xb8, ...Array(11).fill(0), 5, ...Array(15).fill(0), 1, 0, 7, 0, 8];
  t.match(readProxyHeader(binary(1, 0x21, six)), { client: { ip: '2001:db8::5', port: 7 } });
  t.match(
    readProxyHeader(binary(1, 0x11, [1, 2, 3, 4, 5, 6, 7, 8, 0, 9, 0, 10, 4, 0, 1, 0])),
    {
      length: 32,
      client: { ip: '1.2.3.4', port: 9 },
    },
    'extensions are skipped',
  );
  t.match(readProxyHeader(binary(0, 0x00, [])), { is: 'header', length: 16, client: null }, 'LOCAL');
  t.match(readProxyHeader(binary(1, 0x31, Array(216).fill(1))), { client: null }, 'a Unix socket has no address');
});

t.test('PROXY protocol: waits for more bytes only after a prefix of a header', async (t) => {
  for (const whole of [
    text('PROXY TCP4 198.51.100.9 10.0.0.1 56324 6790\r\n'),
    binary(1, 0x11, [198, 51, 100, 9, 10, 0, 0, 1, 0xdc, 0x04, 0x1a, 0x86]),
  ]) {
    for (let n = 0; n < whole.length; n++) t.equal(readProxyHeader(whole.subarray(0, n)).is, 'more');
  }
  for (const other of ['GET / HTTP/1.1', 'PROXI', 'PUT', '\r\n\r\nx', '\x00'])
    t.equal(readProxyHeader(text(other)).is, 'none', JSON.stringify(other));
});

t.test('PROXY protocol: rejects malformed headers', async (t) => {
  for (const wrong of [
    text('PROXY TCP4 1.2.3.4 5.6.7.8 1\r\n'),
    text('PROXY TCP4 999.2.3.4 5.6.7.8 1 2\r\n'),
    text(`PROXY TCP4 ${'1'.repeat(200)}`),
    binary(2, 0x11, []),
    binary(1, 0x11, [1, 2, 3, 4]),
    Buffer.concat([SIGNATURE, Buffer.from([0x11, 0x11, 0, 0])]),
    Buffer.concat([SIGNATURE, Buffer.from([0x21, 0x11, 0xff, 0xff])]),
  ])
    t.equal(readProxyHeader(wrong).is, 'broken');
});
