/** Tests packet framing on TCP listeners, with arbitrary chunk boundaries and errors in each callback. */

import t from 'tap';
import { Framing } from '../../../src/scripting/connections/framing.js';
import fc from '../../support/property.js';
import { type Harness, loadScript } from '../harness.js';

const LINES = `
function protocol_input(buf)
  local at = buf:tostring():find("\\n", 1, true)
  return at or 0
end
function protocol_decode(packet) return packet:sub(1, -2) end
function protocol_encode(str) return "<" .. str .. ">" end
function on_message(line)
  local conn = mix.socket.tcp()
  if line == "wait" then mix.mesh.publish("c", "x") end
  if line == "bad" then error("bad line") end
  if line == "close" then conn:close() end
  if line == "clear" then conn:clear_buffer() end
  conn:send(line .. ";")
end`;

async function loadTcpScript(t: Parameters<typeof loadScript>[0], entry: string, options = {}): Promise<Harness> {
  return loadScript(t, entry, { protocol: 'socket', maxPayloadBytes: 100, ...options });
}

function open({ host, script }: Harness, id = '1') {
  const connection = host.open(id, 'socket');
  script.connected(connection);
  const receive = (text: string | Uint8Array) => script.received(connection, Buffer.from(text as string));
  const text = () => connection.texts.join('');
  return { connection, receive, text };
}

t.test('Framing: delivers complete packets in order for any chunk boundaries', async (t) => {
  const harness = await loadTcpScript(t, LINES);
  let id = 0;
  await fc.assert(
    fc.property(
      fc.array(fc.stringMatching(/^[a-z]{0,12}$/), { maxLength: 30 }),
      fc.array(fc.integer({ min: 1, max: 20 }), { minLength: 1, maxLength: 40 }),
      (lines, cuts) => {
        const wanted = lines.map((line) => `x${line}`);
        const { receive, text } = open(harness, String(++id));
        const bytes = Buffer.from(wanted.map((line) => `${line}\n`).join(''));
        for (let at = 0, i = 0; at < bytes.length; i++) {
          const next = at + cuts[i % cuts.length];
          receive(bytes.subarray(at, next));
          at = next;
        }
        return text() === wanted.map((line) => `${line};`).join('');
      },
    ),
    { numRuns: 60 },
  );
  t.strictSame(harness.host.errors, []);
});

t.test('Framing: copies a large packet a logarithmic number of times', async (t) => {
  const framing = new Framing(Number.POSITIVE_INFINITY);
  const stores = new Set<ArrayBufferLike>();
  const piece = Buffer.alloc(65_536, 'x');
  for (let i = 0; i < 256; i++) {
    framing.append(piece);
    stores.add(framing.all().buffer);
  }
  t.equal(stores.size, 9);
  t.strictSame(framing.take(framing.length), { is: 'packet', packet: Buffer.alloc(256 * 65_536, 'x') });
  t.equal(framing.length, 0);
});

t.test('Framing: holds later packets while a callback is suspended', async (t) => {
  const harness = await loadTcpScript(t, LINES);
  harness.host.immediate = false;
  const { receive, text } = open(harness);
  receive('a\nwait\nb\n');
  receive('c\n');
  t.equal(text(), 'a;');
  harness.host.release();
  t.equal(text(), 'a;wait;b;c;');
});

t.test('Framing: continues with the next packet after an error', async (t) => {
  const harness = await loadTcpScript(t, LINES);
  const { receive, text, connection } = open(harness);
  receive('a\nbad\nb\n');
  t.equal(text(), 'a;b;');
  t.match(harness.host.errors[0], /bad line/);
  t.equal(connection.isOpen, true);
});

t.test('Framing: handles no packets after a close', async (t) => {
  const harness = await loadTcpScript(t, LINES);
  const { receive, text, connection } = open(harness);
  receive('a\nclose\nb\n');
  t.equal(text(), 'a;');
  t.equal(connection.isOpen, false);
});

t.test('Framing: clear_buffer discards the remaining input', async (t) => {
  const harness = await loadTcpScript(t, LINES);
  const { receive, text } = open(harness);
  receive('clear\nb\nc');
  receive('d\n');
  t.equal(text(), 'clear;d;');
});

t.test(
  'Framing: an invalid protocol_input result is a script error, and a negative or oversized one closes the connection',
  async (t) => {
    const cases: readonly [string, string, RegExp | null][] = [
      ['-1 closes', 'return -1', null],
      ['a size over the limit closes', 'return 101', null],
      ['a string is an error', 'return "x"', /must return an integer, not string x/],
      ['nothing is an error', 'return', /must return an integer, not (nil nil|no value)/],
      ['a fraction is an error', 'return 1.5', /must return an integer/],
      ['an error of the script', 'error("no")', /entry\.lua:1: no/],
      ['an endless loop is stopped', 'while true do end', /stopped/],
    ];
    for (const [what, body, problem] of cases) {
      const harness = await loadTcpScript(t, `function protocol_input(buf) ${body} end`, { cpuLimitMs: 20 });
      const { receive, connection } = open(harness);
      receive('abc');
      t.equal(connection.isOpen, problem !== null, `${what}: only a rejection closes the connection`);
      t.equal(harness.host.errors.length, problem === null ? 0 : 1, what);
      if (problem === null) continue;
      t.match(harness.host.errors[0], problem, what);
      receive('x'.repeat(97));
      t.equal(connection.isOpen, false, `${what}: the size limit still applies`);
    }
  },
);

t.test('Framing: reports the reason for rejected input to on_close and the log', async (t) => {
  const cases: readonly [string, string, string | undefined][] = [
    ['return -1', 'refused by protocol_input', 'protocol_error'],
    ['return 101', 'packet too large', 'packet_too_large'],
    ['mix.socket.tcp():close(1008, "no") return 0', 'nil', undefined],
  ];
  for (const [body, closeReason, reason] of cases) {
    const entry = `function protocol_input(buf) ${body} end function on_close(id, err) print(id, err) end`;
    const harness = await loadTcpScript(t, entry);
    const { receive, connection } = open(harness);
    connection.onClose = () => harness.script.closed(connection, null);
    receive('abc');
    t.equal(harness.host.lines.at(-1)?.message, `1\t${closeReason}`, body);
    t.equal(harness.host.lines.find(({ level }) => level === 'warn')?.fields.reason, reason, body);
  }
});

t.test('Framing: calls protocol_input again after an error when more bytes arrive', async (t) => {
  const harness = await loadTcpScript(
    t,
    `function protocol_input(buf)
       if buf:length() < 4 then error("too early") end
       return 4
     end
     function on_message(packet) mix.socket.tcp():send(packet .. ";") end`,
  );
  const { receive, text } = open(harness);
  receive('ab');
  receive('cdef');
  receive('gh');
  t.equal(text(), 'abcd;efgh;');
  t.equal(harness.host.errors.length, 2);
});

t.test('Framing: closes the connection when a partial packet reaches the size limit', async (t) => {
  const harness = await loadTcpScript(t, LINES);
  const { receive, connection } = open(harness);
  for (let i = 0; i < 9; i++) receive('0123456789');
  t.equal(connection.isOpen, true);
  receive('0123456789');
  t.equal(connection.isOpen, false);
  t.equal(harness.host.counts.get('drops_total:packet_too_large'), 1);
});

t.test('Framing: does not call protocol_input again until the announced size has arrived', async (t) => {
  const harness = await loadTcpScript(
    t,
    `calls = 0
     function protocol_input(buf)
       calls = calls + 1
       local head, err = buf:read(1)
       assert(buf:position() == 1 and buf:length() >= 1)
       assert(select(2, buf:read(1000)):match("cannot read 1000 bytes: only %d+ remain"))
       return 1 + head:byte()
     end
     function on_message(packet) mix.socket.tcp():send(calls .. ":" .. packet:sub(2)) end`,
  );
  const { receive, text } = open(harness);
  receive([50, ...Buffer.from('a'.repeat(10))] as unknown as Uint8Array);
  receive('a'.repeat(39));
  t.equal(text(), '');
  receive('a');
  t.equal(text(), `2:${'a'.repeat(50)}`);
  t.strictSame(harness.host.errors, []);
});

t.test('Framing: protocol_decode may return any value, and nil skips the packet', async (t) => {
  const harness = await loadTcpScript(
    t,
    `function protocol_input(buf) return 1 end
     function protocol_decode(packet)
       if packet == "e" then error("odd") end
       if packet == "t" then return { v = "table" } end
       if packet == "n" then return 5 end
       if packet == "f" then return false end
     end
     function on_message(v) mix.socket.tcp():send(type(v) .. ";") end`,
  );
  const { receive, text } = open(harness);
  receive('txnef');
  t.equal(text(), 'table;number;boolean;');
  t.equal(harness.host.errors.length, 1);
});

t.test("Framing: protocol_encode runs with the recipient's connection, even during another callback", async (t) => {
  const harness = await loadTcpScript(
    t,
    `${LINES}
     function on_connect(id) mix.socket.tcp():set_context_value("mark", id) end
     function protocol_encode(str)
       if str == "empty" then return "" end
       if str == "nil" then return nil end
       if str == "number" then return 5 end
       if str == "error" then error("no frame") end
       if str == "wait" then mix.mesh.publish("c", "x") end
       return mix.socket.tcp():context_value("mark") .. ":" .. str
     end
     function on_message(line) mix.mesh.publish("c", line) mix.socket.tcp():send("mine " .. mix.socket.tcp():client_id()) end`,
  );
  const [one, two] = [open(harness, '1'), open(harness, '2')];
  const encode = (text: string) => harness.script.encode(two.connection, Buffer.from(text))?.toString();
  t.equal(encode('x'), '2:x');
  for (const text of ['empty', 'nil', 'number']) t.equal(encode(text), 'skipped', text);
  for (const text of ['error', 'wait']) t.equal(encode(text), undefined, text);
  t.equal(harness.host.errors.length, 2);
  t.match(harness.host.errors[1], /protocol_encode/);
  const frames: (string | undefined)[] = [];
  const publish = harness.host.publish.bind(harness.host);
  harness.host.publish = (...args) => {
    frames.push(encode(args[0].data.toString()));
    return publish(...args);
  };
  one.receive('hello\n');
  t.strictSame(frames, ['2:hello']);
  t.equal(one.text(), 'mine 1');
});

t.test('Framing: sends bytes unchanged if protocol_encode is not defined', async (t) => {
  const harness = await loadTcpScript(t, 'function protocol_input(buf) return buf:length() end');
  const { connection } = open(harness);
  t.strictSame(harness.script.encode(connection, Buffer.from([1, 2])), Buffer.from([1, 2]));
});

t.test('Framing: pauses a client that keeps sending while its callback is suspended', async (t) => {
  const harness = await loadTcpScript(t, LINES, { maxPayloadBytes: 65536 });
  harness.host.immediate = false;
  const { receive, connection, text } = open(harness);
  receive('wait\n');
  for (let i = 0; i < 20; i++) receive(`${'x'.repeat(60_000)}\n`);
  t.equal(connection.pauses, 1);
  harness.host.release();
  t.equal(connection.resumes, 1);
  t.equal(text().length, 5 + 20 * 60_001);
});
