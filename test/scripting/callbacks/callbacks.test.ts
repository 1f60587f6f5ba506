/** Tests the callbacks of a WebSocket listener: their arguments, the connection methods, ordering and suspension. */
import t from 'tap';
import { InboundBudget } from '../../../src/flow-control/inbound-budget.js';
import { until } from '../../support/until.js';
import { FakeHost } from '../fake-host.js';
import { loadScript, REQUEST, RUN_ENTRY } from '../harness.js';

t.test('Callbacks: on_message receives and echoes messages byte for byte', async (t) => {
  const { script, connect, host } = await loadScript(
    t,
    'function on_message(msg) mix.websocket():send(msg.data, msg.type) end',
  );
  const connection = connect();
  const bytes = Buffer.from(Array.from({ length: 256 }, (_, i) => i));
  const long = Buffer.alloc(300_000, 7);
  script.message(connection, bytes, true);
  script.message(connection, Buffer.from('äöü'), false);
  script.message(connection, Buffer.alloc(0), false);
  script.message(connection, long, true);
  t.strictSame(host.errors, []);
  t.strictSame(connection.sent[0].bytes, bytes);
  t.equal(connection.sent[0].binary, true);
  t.equal(connection.sent[1].text, 'äöü');
  t.equal(connection.sent[1].binary, false);
  t.equal(connection.sent[2].bytes.length, 0);
  t.ok(connection.sent[3].bytes.equals(long));
});

t.test('Callbacks: on_message receives type, data and finish', async (t) => {
  const { sendText: say, connect } = await loadScript(
    t,
    'function on_message(msg) mix.websocket():send(msg.type .. " " .. msg.data .. " " .. tostring(msg.finish)) end',
  );
  const connection = connect();
  say(connection, 'x');
  t.strictSame(connection.texts, ['text x true']);
});

t.test('Callbacks: on_handshake receives the request and accepts or rejects the client', async (t) => {
  const entry = `
    seen = {}
    function on_handshake(id, headers, server)
      seen = { id, headers["Sec-WebSocket-Key"], headers["sec-websocket-key"], headers.cookie, server.Method, server.RequestUri,
        server.ServerProtocol, server.Host, server.RemoteAddr }
      local refuse = mix.server.option("refuse")
      if refuse == "plain" then return false end
      if refuse == "full" then return false, 429, "slow down" end
      if refuse == "error" then error("no") end
      if refuse == "failure" then return mix.json_decode("{") end
      if refuse == "wait" then
        mix.mesh.publish("c", "x")
        return false, 401
      end
    end
    function on_message() mix.websocket():send(table.concat(seen, " ")) end`;
  const decisions = new Map<string, unknown>();
  for (const refuse of ['', 'plain', 'full', 'error', 'failure', 'wait']) {
    const { script, host } = await loadScript(t, entry, { options: [{ name: 'refuse', value: refuse }] });
    script.handshake(host.open('77'), REQUEST, (decision) => decisions.set(refuse, decision));
    if (refuse !== '') continue;
    const connection = host.connections.get('77')!;
    script.message(connection, Buffer.from('?'), false);
    t.strictSame(connection.texts, ['77 abc abc a=1; b=2 GET /?a=1 HTTP/1.1 localhost 127.0.0.1:40000']);
  }
  t.strictSame(decisions.get(''), { accept: true });
  t.strictSame(decisions.get('plain'), { accept: false, status: 403, body: '' });
  t.strictSame(decisions.get('full'), { accept: false, status: 429, body: 'slow down' });
  t.match(decisions.get('error'), { accept: false, status: 500 });
  t.match(decisions.get('failure'), { accept: false, status: 500 }, 'returning nil and an error rejects the client');
  t.strictSame(decisions.get('wait'), { accept: false, status: 401, body: '' });
});

t.test('Callbacks: messages that arrive while on_handshake is suspended keep their order', async (t) => {
  const { script, host } = await loadScript(
    t,
    `function on_handshake(id) mix.mesh.publish("c", "x") end
     function on_message(msg) mix.websocket():send(msg.data) end`,
  );
  host.immediate = false;
  const connection = host.open('1');
  let accepted = 0;
  script.handshake(connection, REQUEST, () => accepted++);
  t.equal(accepted, 0);
  script.message(connection, Buffer.from('a'), false);
  script.message(connection, Buffer.from('b'), false);
  host.release();
  t.equal(accepted, 1);
  t.strictSame(connection.texts, ['a', 'b']);
});

t.test(
  'Callbacks: on_handshake accepts the client early if it needs an open connection, and a later rejection or error closes it',
  async (t) => {
    const { script, host } = await loadScript(
      t,
      `function on_handshake(id)
       local conn = mix.websocket()
       if id == "waits" then conn:wait_context_value("uid") else conn:subscribe("c") end
       if id == "fails" then error("x") end
       return id ~= "refused"
     end
     function on_message(msg) mix.websocket():send(msg.data) end
     function on_close(id, err) print(id .. " " .. tostring(err)) end`,
    );
    host.immediate = false;
    for (const id of ['accepted', 'refused', 'fails', 'waits']) {
      const connection = host.open(id);
      const decisions: unknown[] = [];
      connection.onClose = () => script.closed(connection, null);
      script.handshake(connection, REQUEST, (decision) => decisions.push(decision));
      t.strictSame(decisions, [{ accept: true }], id);
      script.message(connection, Buffer.from('a'), false);
      t.strictSame(connection.texts, [], 'messages stay queued until on_handshake finishes');
      host.release();
      if (id === 'waits') script.setContextValue(connection, 'uid', 7, () => undefined);
      t.strictSame(decisions.length, 1);
      const isAccepted = id === 'accepted' || id === 'waits';
      t.strictSame(connection.closes, isAccepted ? [] : [{ code: 1008, reason: 'refused by on_handshake' }], id);
      if (isAccepted) t.strictSame(connection.texts, ['a']);
    }
    const gone = host.open('gone');
    gone.isOpen = false;
    script.handshake(gone, REQUEST, () => undefined);
    host.release();
    t.match(
      host.lines.filter(({ level }) => level === 'info').map(({ message }) => message),
      ['refused refused by on_handshake', 'fails refused by on_handshake', 'gone 1006 abnormal closure'],
    );
    t.equal(script.stats().connections, 2, 'only accepted connections remain');
  },
);

t.test('Callbacks: close_after accepts and closes a client while on_handshake is still suspended', async (t) => {
  const { script, host } = await loadScript(
    t,
    'function on_handshake() mix.websocket():close_after(0, 4401, "late") mix.mesh.publish("c", "x") end',
  );
  host.immediate = false;
  const connection = host.open('1');
  const decisions: unknown[] = [];
  const closed = new Promise<void>((resolve) => {
    connection.onClose = resolve;
  });
  script.handshake(connection, REQUEST, (decision) => decisions.push(decision));
  await closed;
  t.strictSame(decisions, [{ accept: true }]);
  t.strictSame(connection.closes, [{ code: 4401, reason: 'late' }]);
});

t.test(
  'Callbacks: rejected, aborted and closed connections are released, and on_close runs only for accepted ones',
  async (t) => {
    const { script, host, connect } = await loadScript(
      t,
      `function on_handshake(id)
       mix.mesh.publish("c", "x")
       if id == "sends" then mix.websocket():send("x") end
       return id ~= "refused"
     end
     function on_close(id, err) print(id .. " " .. tostring(err)) end`,
    );
    script.handshake(host.open('refused'), REQUEST, () => undefined);
    for (const id of ['aborted', 'sends']) {
      const connection = host.open(id);
      connection.isOpen = false;
      script.handshake(connection, REQUEST, () => undefined);
    }
    const closed = connect('closed');
    t.equal(script.stats().connections, 2);
    script.closed(closed, null);
    await new Promise((resolve) => setImmediate(resolve));
    t.equal(script.stats().connections, 0);
    const lines = host.lines.filter(({ level }) => level === 'info').map(({ message }) => message);
    t.strictSame(lines, ['sends 1006 abnormal closure', 'closed nil', 'aborted 1006 abnormal closure']);
  },
);

t.test('Callbacks: rejecting a client cancels its close_after timer', async (t) => {
  const { script, host } = await loadScript(
    t,
    'function on_handshake() mix.websocket():close_after(0) return false end',
  );
  const refused = host.open('1');
  script.handshake(refused, REQUEST, () => undefined);
  // Timers with the same delay fire in the order in which they were started.
  await new Promise((resolve) => setTimeout(resolve, 0));
  t.strictSame(refused.closes, []);
});

t.test('Callbacks: on_close runs once, after all other callbacks, with the close reason', async (t) => {
  const { script, connect, host } = await loadScript(
    t,
    `function on_message(msg) mix.mesh.publish("c", "x") print("message " .. msg.data) end
     function on_close(id, err) print("closed " .. id .. " " .. tostring(err) .. " " .. mix.websocket():client_id()) end`,
  );
  const lines = () => host.lines.filter((line) => line.level === 'info').map((line) => line.message);
  const [clean, broken] = [connect('1'), connect('2')];
  script.closed(clean, null);
  host.immediate = false;
  script.message(broken, Buffer.from('a'), false);
  script.closed(broken, '1006 abnormal closure');
  script.closed(broken, 'again');
  t.strictSame(lines(), ['closed 1 nil 1']);
  host.release();
  t.strictSame(lines(), ['closed 1 nil 1', 'message a', 'closed 2 1006 abnormal closure 2']);
});

t.test('Callbacks: on_close runs after the callback that closed the connection', async (t) => {
  const { script, connect, host } = await loadScript(
    t,
    `function on_message(msg) mix.websocket():close(4000, "bye") print("after close: " .. tostring(mix.websocket():send("x"))) end
     function on_close(id, err) print("closed") end`,
  );
  const connection = connect();
  connection.onClose = () => script.closed(connection, null);
  script.message(connection, Buffer.from('a'), false);
  t.strictSame(connection.closes, [{ code: 4000, reason: 'bye' }]);
  t.strictSame(
    host.lines.map((line) => line.message),
    ['after close: connection closed', 'closed'],
  );
});

t.test('Connection methods: perform the operation or return a descriptive error', async (t) => {
  const { run, host } = await loadScript(t, RUN_ENTRY);
  t.match(
    run('local c = mix.websocket() return c:client_id() .. " " .. c:remote_addr()'),
    /^10\d+ 127\.0\.0\.1:40000$/,
  );
  t.equal(run('return mix.websocket():subscribe("a", "b")'), 'nil');
  t.match(host.subscriptions.slice(-2), [/\+ a$/, /\+ b$/]);
  t.equal(run('return mix.websocket():unsubscribe("a")'), 'nil');
  t.match(host.subscriptions.at(-1), /- a$/);
  t.equal(run('return mix.websocket():unsubscribe()'), 'nil');
  t.match(host.subscriptions.at(-1), /- every channel$/);
  t.equal(run('return mix.websocket():psubscribe("room.*", "*")'), 'nil');
  t.match(
    host.subscriptions.slice(-2),
    [/\+ {2}room\.\*$/, /\+ {2}\*$/],
    'patterns use names that are invalid for channels',
  );
  t.equal(run('return mix.websocket():punsubscribe("room.*")'), 'nil');
  t.match(host.subscriptions.at(-1), /- {2}room\.\*$/);
  t.equal(run('return mix.websocket():punsubscribe()'), 'nil');
  t.match(host.subscriptions.at(-1), /- every pattern$/);
  t.match(run('return mix.websocket():psubscribe(("x"):rep(1025))'), /a pattern may have at most 1024 bytes/);
  host.subscribeOutcome = { ok: false, reason: 'node_limit' };
  t.match(run('return mix.websocket():psubscribe("room.*")'), /or too many patterns \(cluster\.maxPatterns\)/);
  host.subscribeOutcome = { ok: true, degraded: false };
  t.match(run('return mix.websocket():subscribe("a b")'), /white space/);
  t.match(run('return mix.websocket():subscribe(("x"):rep(1025))'), /at most 1024 bytes/);
  t.match(run('return mix.websocket():subscribe("\\xff")'), /a channel must be UTF-8/);
  t.match(run('return mix.websocket():subscribe()'), /no channel was given/);
  t.match(run('return mix.websocket():subscribe({})'), /no channel was given/);
  t.match(run('return mix.websocket():subscribe({ 1 })'), /a channel must be a string, not number/);
  t.match(run('return mix.websocket():subscribe(true)'), /string expected, got boolean/);
  t.match(run('return mix.websocket():send("\\xff")'), /not valid UTF-8/);
  t.match(run('return mix.websocket():send("x", "hex")'), /type must be "text" or "binary", not "hex"/);
  t.match(run('return mix.websocket():send()'), /string expected/);
  t.match(run('return mix.websocket().send("x")'), /call it with a colon/);
  t.match(run('return mix.websocket():close(12)'), /1000 to 4999/);
  t.match(run('return select(2, mix.socket.tcp())'), /this is a websocket server/);
  t.match(run('return select(2, mix.connection("9"))'), /no connection 9 on this node/);
  host.subscribeOutcome = { ok: false, reason: 'timeout' };
  t.match(run('return mix.websocket():subscribe("a")'), /timeout/);
  t.strictSame(host.errors, []);
});

t.test('Connection methods: on a closed connection, subscribe fails and unsubscribe succeeds', async (t) => {
  const {
    script,
    connect,
    sendText: say,
    host,
  } = await loadScript(
    t,
    `local gone
     function on_message(msg)
       gone = gone or mix.websocket()
       print(gone[msg.data](gone, "a"), gone[msg.data](gone, "a b"))
     end`,
  );
  const [closes, caller] = [connect('1'), connect('2')];
  say(closes, 'unsubscribe');
  script.closed(closes, null);
  for (const method of ['subscribe', 'psubscribe', 'unsubscribe', 'punsubscribe']) {
    host.subscriptions.length = 0;
    say(caller, method);
    const kind = method.startsWith('p') ? 'pattern' : 'channel';
    const outcome = method.includes('un') ? 'nil' : 'connection closed';
    t.equal(
      host.lines.at(-1)?.message,
      `${outcome}\ta ${kind} must not contain white space or control characters: "a b"`,
    );
    t.strictSame(host.subscriptions, [], 'the mesh is not called');
  }
});

t.test('mix.connection: finds another local connection by its ID', async (t) => {
  const { connect, sendText: say } = await loadScript(
    t,
    'function on_message(msg) mix.connection(msg.data):send("hello") end',
  );
  const [one, two] = [connect('1'), connect('2')];
  say(one, '2');
  t.strictSame(two.texts, ['hello']);
});

t.test('mix.mesh and mix.queue: publish, send and push, or return the reason for a failure', async (t) => {
  const { run, host } = await loadScript(t, RUN_ENTRY);
  host.publishResult = { kind: 'accepted', success: 7, fail: 1, unconfirmed: [] };
  t.equal(run('local s, f = mix.mesh.publish("c", "data") return s .. " " .. f'), '7 1');
  t.match(host.published.at(-1), { channel: 'c', text: 'data', binary: false });
  t.equal(run('return mix.mesh.publish_nowait("c", "\\0\\255", "binary")'), 'nil');
  t.strictSame(host.published.at(-1)?.bytes, Buffer.from([0, 255]));
  t.equal(run('local s, f, e = mix.mesh.publish("refused", "x") return s .. f .. e'), '00the queue is full');
  t.match(run('return (select(3, mix.mesh.publish("a b", "x")))'), /white space/);
  t.match(run('return (select(3, mix.mesh.publish("c", "\\xff")))'), /not valid UTF-8/);
  t.match(run('return mix.mesh.publish_nowait("", "x")'), /must not be empty/);
  t.match(run('mix.mesh.publish(nil, "x")'), /string expected, got nil/);
  host.open('5');
  t.equal(run('return mix.mesh.send("5", "hi")'), 'nil');
  t.equal(run('return mix.mesh.send(5, "hi")'), 'nil', 'an ID may be a number');
  t.equal(run('return mix.mesh.send("6", "hi", "text")'), 'no such connection');
  t.equal(run('return mix.queue.push("t", { a = 1 })'), '1');
  t.match(host.pushed.at(-1), { topic: 't', json: '{"a":1}' });
  t.equal(run('return select(2, mix.queue.push("full", 1))'), 'queue full');
  t.match(run('return select(2, mix.queue.push("t", print))'), /function/);
});

t.test('Scheduler: resumes thousands of suspended callbacks in any order, each with its own connection', async (t) => {
  const {
    connect,
    sendText: say,
    host,
    script,
  } = await loadScript(
    t,
    `function on_message(msg)
       local id = mix.websocket():client_id()
       for round = 1, 3 do
         mix.mesh.publish("c", id)
         if mix.websocket():client_id() ~= id then error("in another connection") end
         mix.websocket():send(msg.data .. round)
       end
     end`,
  );
  host.immediate = false;
  const connections = Array.from({ length: 3000 }, () => connect());
  for (const text of ['a', 'b']) for (const connection of connections) say(connection, text);
  t.equal(script.stats().waiting, 3000);
  // 7 is coprime with the number of waits, so each one is released exactly once and out of order.
  while (host.held.length > 0) {
    const held = host.held.splice(0);
    for (let i = 0; i < held.length; i++) held[(i * 7) % held.length]();
  }
  const expected = ['a1', 'a2', 'a3', 'b1', 'b2', 'b3'];
  t.equal(connections.filter(({ texts }) => texts.join() === expected.join()).length, 3000);
  t.equal(script.stats().waiting, 0);
  t.strictSame(host.errors, []);
});

t.test('Scheduler: an asynchronous call inside a coroutine suspends the whole callback', async (t) => {
  const {
    connect,
    sendText: say,
    host,
  } = await loadScript(
    t,
    `function on_message(msg)
       local co = coroutine.wrap(function(a)
         local s = mix.mesh.publish("c", a)
         local b = coroutine.yield(a .. s)
         local inner = coroutine.create(function() return mix.mesh.publish("d", b) end)
         local ok, s2 = coroutine.resume(inner)
         return b .. tostring(ok) .. s2
       end)
       mix.websocket():send(co("x"))
       mix.websocket():send(co("y"))
     end`,
  );
  host.immediate = false;
  const connection = connect();
  say(connection, '');
  t.strictSame(connection.texts, []);
  host.release();
  t.strictSame(connection.texts, ['x1']);
  host.release();
  t.strictSame(connection.texts, ['x1', 'ytrue1']);
  t.strictSame(host.errors, []);
});

t.test('Scheduler: raises a clear error if a callback cannot be suspended', async (t) => {
  const host = new FakeHost();
  host.immediate = false;
  const other = await loadScript(t, RUN_ENTRY, {}, host);
  t.match(
    other.run('table.sort({ 2, 1 }, function(a, b) mix.mesh.publish("c", "x") return a < b end)'),
    /table\.sort or string\.gsub/,
  );
  await t.rejects(loadScript(t, 'mix.mesh.publish("c", "x")', {}, host), /not possible at the top level/);
  const yielding = await loadScript(t, 'function on_message() coroutine.yield(1) end');
  yielding.sendText(yielding.connect(), '');
  t.match(yielding.host.errors[0], /entry\.lua:1: coroutine\.yield was called outside of a coroutine/);
});

t.test('Scheduler: fails only the callbacks that exceed the limit on suspended callbacks', async (t) => {
  const {
    connect,
    sendText: say,
    host,
  } = await loadScript(t, 'function on_message() mix.mesh.publish("c", "x") end', {
    waitingCallbacks: 2,
  });
  host.immediate = false;
  for (let i = 0; i < 3; i++) say(connect(), '');
  t.equal(host.errors.length, 1);
  t.match(host.errors[0], /entry\.lua:1: more than 2 callbacks are waiting/);
});

t.test('CallbackQueue: pauses a client at the queue limit and disconnects it at twice the limit', async (t) => {
  const {
    connect,
    sendText: say,
    host,
    script,
  } = await loadScript(
    t,
    'function on_message(msg) mix.mesh.publish("c", msg.data) end function on_close(id, err) print(err) end',
    { pendingMessages: 10 },
  );
  host.immediate = false;
  const connection = connect();
  connection.onClose = () => script.closed(connection, null);
  for (let i = 0; i < 11; i++) say(connection, String(i));
  t.equal(connection.pauses, 1);
  while (host.held.length > 0) host.release();
  t.equal(connection.resumes, 1);
  t.equal(host.published.map(({ text }) => text).join(), '0,1,2,3,4,5,6,7,8,9,10');
  for (let i = 0; i < 60; i++) say(connection, 'x');
  t.match(connection.closes[0], { code: 1013 });
  t.equal(host.counts.get('drops_total:pending_messages'), 1);
  t.equal(host.counts.get('lua_pauses_total'), 2);
  while (host.held.length > 0) host.release();
  t.equal(host.lines.at(-1)?.message, 'too many messages arrived while the script was still handling an earlier one');
});

t.test(
  'CallbackQueue: disconnects the client with the oldest queued input when the node-wide limit is exceeded',
  async (t) => {
    const host = new FakeHost();
    host.unfinished = new InboundBudget(20_000, host);
    const entry = 'function on_message(msg) mix.mesh.publish("c", msg.data) end';
    const { connect, sendText: say } = await loadScript(t, entry, {}, host);
    host.immediate = false;
    const [first, second] = [connect(), connect()];
    for (const connection of [first, second]) for (let i = 0; i < 4; i++) say(connection, String(i).repeat(5000));
    t.match(first.closes, [{ code: 1013, reason: /20000 bytes \(maxBufferedBytes\)/ }]);
    t.equal(host.counts.get('drops_total:unfinished'), 1);
    while (host.held.length > 0) host.release();
    t.equal(
      host.published.length,
      5,
      "the first client's running message and all of the second client's messages are handled",
    );
    for (let i = 0; i < 5; i++) say(second, 'x'.repeat(4000));
    t.equal(second.closes.length, 0, 'handled messages no longer count against the limit');
  },
);

t.test('Script errors: are counted and logged with a traceback, and leave the connection open', async (t) => {
  const {
    connect,
    sendText: say,
    host,
    script,
  } = await loadScript(
    t,
    'local function inner(x)\n  return x.y.z\nend\nfunction on_message(msg)\n  if msg.data == "bad" then inner({}) end\n  mix.websocket():send("fine")\nend',
  );
  const connection = connect();
  say(connection, 'bad');
  say(connection, 'good');
  t.match(
    host.errors[0],
    /entry\.lua:2: attempt to index a nil value \(field 'y'\)\nstack traceback:\n.*entry\.lua:2: in .*inner.*\n.*entry\.lua:5/,
  );
  t.strictSame(connection.texts, ['fine']);
  t.equal(connection.closes.length, 0);
  t.equal(script.stats().errors, 1);
  t.equal(host.counts.get('lua_errors_total:on_message'), 1);
});

t.test('Script errors: include the cause if the script used the nil result of a failed call', async (t) => {
  const { sendText: say, connect, host } = await loadScript(t, 'function on_message(msg) load(msg.data)() end');
  const reasons: Readonly<Record<string, string | null>> = {
    'mix.socket.tcp():send("x")': 'this is a websocket server',
    'local r = mix.redis.connection("a") print(r.x)': 'the configuration has no Redis server "a" (lua.redis)',
    'mix.websocket():send(mix.json_encode({ print }))': 'cannot encode [1]: a function',
    'mix.json_decode("{") print(nothing.x)': null,
    'local none print(none.x)': null,
    'mix.timer.after(0, function() mix.websocket():send("x") end)': 'this callback has no connection',
  };
  for (const [code, reason] of Object.entries(reasons)) {
    const before = host.errors.length;
    say(connect(), code);
    await until(() => host.errors.length > before);
    const [first] = host.errors[before].split('\n');
    if (reason === null) t.notMatch(first, 'an earlier call failed', code);
    else t.ok(first.endsWith(`(an earlier call failed: ${reason})`), code, { first });
  }
});

t.test('Script errors: values that are not strings get a readable message', async (t) => {
  for (const [raise, text] of [
    ['error({ code = 404, of = { "room" } })', /a table value: \{.*"code":404.*\}$/m],
    ['error(42)', /a number value: 42$/m],
    ['error({ print })', /a table value$/m],
    ['error()', /a nil value$/m],
    ['error(setmetatable({}, { __tostring = function() error("x") end }))', /a table value: \{\}$/m],
    ['error(mix.null)', /a userdata value$/m],
  ] as const) {
    const { connect, sendText: say, host } = await loadScript(t, `function on_message() ${raise} end`);
    say(connect(), '');
    t.match(host.errors[0], /entry\.lua:1: error object is /);
    t.match(host.errors[0], text, raise);
  }
});

t.test('Callbacks: a script that defines none raises no errors', async (t) => {
  const { connect, sendText: say, script, host } = await loadScript(t, '');
  const connection = connect();
  say(connection, 'x');
  script.closed(connection, null);
  script.gap({ channel: 'c' }, false);
  t.strictSame(host.errors, []);
});

t.test('Callbacks: on_gap receives the channel, or nil for all channels', async (t) => {
  const { script, host } = await loadScript(t, 'function on_gap(channel) print(channel or "all") end');
  script.gap({ channel: 'c' }, false);
  script.gap({ channel: null }, false);
  t.strictSame(
    host.lines.map(({ message }) => message),
    ['c', 'all'],
  );
});

t.test(
  'Callbacks: the result of on_gap is sent to position subscribers only if the gap is unrecoverable',
  async (t) => {
    const { script, connect } = await loadScript(
      t,
      'function on_gap(channel) return channel and "gap in " .. channel end',
    );
    const [follower, other] = [connect(), connect()];
    follower.positionChannels.add('c');
    other.positionChannels.add('d');
    script.gap({ channel: 'c' }, false);
    script.gap({ channel: null }, false);
    t.strictSame(follower.texts, []);
    script.gap({ channel: 'c' }, true);
    t.strictSame([follower.texts, other.texts], [['gap in c'], []]);
  },
);

t.test('Callbacks: a presence event completes even if on_presence fails or is not defined', async (t) => {
  const { script, host } = await loadScript(
    t,
    'function on_presence(channel, event) print(channel, event.user, event.info.a) if event.event == "leave" then error("no") end end',
  );
  const event = { event: 'join', user: 'ann', info: { a: 9007199254740993n } };
  for (const one of [event, { ...event, event: 'leave' }])
    await new Promise<void>((resolve) => script.presence('room.1', one, resolve));
  t.match(host.lines[0]?.message, /room\.1\s+ann\s+9007199254740993/);
  t.match(host.errors[0], /no/);
  const { script: other } = await loadScript(t, '');
  await new Promise<void>((resolve) => other.presence('room.1', event, resolve));
});

t.test('mix.server.option and mix.log: read listener options and log at each level', async (t) => {
  const { run, host } = await loadScript(t, RUN_ENTRY, {
    options: [
      { name: 'path', value: '/x' },
      { name: 'n', value: 3 },
      { name: 'f', value: true },
    ],
  });
  t.equal(
    run('return mix.server.option("path") .. mix.server.option("n") .. tostring(mix.server.option("f"))'),
    '/x3true',
  );
  t.equal(run('return mix.server.option("none")'), 'nil');
  run('mix.log(mix.WARN, "careful") mix.log(mix.DEBUG, { }) print({ a = { 1, 2 } })');
  t.match(host.lines[0], { level: 'warn', message: 'careful' });
  t.equal(host.lines[1].level, 'debug');
  t.match(host.lines[2], { level: 'info', message: '{a = {1, 2}}' });
  t.match(run('mix.log(9, "x")'), /mix\.DEBUG, INFO, WARN or ERROR expected/);
});

t.test('mix.timer: runs one-shot and repeating timers until they are canceled', async (t) => {
  const done = new Promise<string[]>((resolve) => {
    const host = new FakeHost();
    const lines: string[] = [];
    host.log.info = (message) => {
      lines.push(message);
      if (message === 'end') resolve(lines);
    };
    void loadScript(
      t,
      `local n, id = 0, nil
       id = mix.timer.every(0.001, function()
         n = n + 1
         mix.mesh.publish("c", tostring(n))
         print("tick " .. n)
         if n == 3 then print(mix.timer.cancel(id), mix.timer.cancel(id)) mix.timer.after(0, function() print(mix.websocket()) print("end") end) end
       end)
       mix.timer.cancel(mix.timer.after(0, function() print("never") end))`,
      {},
      host,
    );
  });
  t.strictSame(await done, [
    'tick 1',
    'tick 2',
    'tick 3',
    'true\tfalse',
    'nil\tthis callback has no connection',
    'end',
  ]);
});

t.test('mix.timer: supports delays beyond the setTimeout maximum', async (t) => {
  const { setTimeout } = globalThis;
  const long: { readonly fn: () => void; readonly ms: number }[] = [];
  const notLong = (fn: () => void, ms: number) => {
    if (ms < 1e8) return setTimeout(fn, ms);
    long.push({ fn, ms });
    return setTimeout(() => undefined, 1);
  };
  t.intercept(globalThis, 'setTimeout', { value: notLong });
  const host = new FakeHost();
  const lines: string[] = [];
  host.log.info = (message) => void lines.push(message);
  await loadScript(
    t,
    `mix.timer.after(5000000, function() print("after") end)
     mix.timer.every(2592000, function() print("every") end)`,
    {},
    host,
  );
  const events: (number | string)[] = [];
  for (let fired = 0; fired < 5; fired++) {
    const { fn, ms } = long.shift()!;
    fn();
    events.push(ms, ...lines.splice(0));
  }
  const maxDelay = 2 ** 31 - 1;
  t.strictSame(events, [
    maxDelay,
    maxDelay,
    maxDelay,
    2_592_000_000 - maxDelay,
    'every',
    5_000_000_000 - 2 * maxDelay,
    'after',
  ]);
});

t.test('os.time and os.date: convert and format calendar dates', async (t) => {
  const { run } = await loadScript(t, RUN_ENTRY);
  t.equal(run('return os.date("!%Y-%m-%d %H:%M:%S %a %j %p %%", 0)'), '1970-01-01 00:00:00 Thu 001 AM %');
  t.equal(
    run(
      'local d = os.date("!*t", 951782400) return d.year .. d.month .. d.day .. d.wday .. d.yday .. tostring(d.isdst)',
    ),
    '2000229360false',
  );
  t.equal(run('return os.time(os.date("*t", 1700000000))'), '1700000000');
  t.equal(run('return math.type(os.time())'), 'integer');
  t.match(run('os.date("%Q")'), /invalid conversion specifier '%Q'/);
  t.match(run('os.time({ year = 2000 })'), /field 'month' missing/);
  t.match(run('os.time({ year = "soon", month = 1, day = 1 })'), /field 'year' is not an integer/);
  t.equal(
    run('return os.date("%G-%V %g %U %W", os.time({ year = "2021", month = 1.0, day = 3 }))'),
    '2020-53 20 01 00',
  );
  t.equal(run('return os.date("%G-%V %g %U %W", os.time({ year = 2024, month = 12, day = 30 }))'), '2025-01 25 52 53');
});

t.test('Script: a load error names the file and line', async (t) => {
  await t.rejects(
    loadScript(t, 'function on_message(\n  x = = 1\nend'),
    /entry\.lua:2: .*unexpected symbol|entry\.lua:2:/,
  );
  await t.rejects(loadScript(t, 'x = 1\nlocal y = nil + 1'), /entry\.lua:2: attempt to perform arithmetic/);
  await t.rejects(loadScript(t, {}), /entry\.lua: no such file/);
  await t.rejects(loadScript(t, { 'entry.lua': 'require "m"', 'm.lua': 'x = = 1' }), /m\.lua:1:/);
  await t.rejects(loadScript(t, 'while true do end', { cpuLimitMs: 20 }), /entry\.lua:1: stopped: ran longer/);
});

t.test('Script: close cancels timers and does not resume suspended callbacks', async (t) => {
  const {
    script,
    connect,
    sendText: say,
    host,
  } = await loadScript(
    t,
    'mix.timer.every(0.001, function() end) function on_message() mix.mesh.publish("c", "x") print("went on") end',
  );
  host.immediate = false;
  say(connect(), '');
  script.close();
  script.close();
  host.release();
  t.equal(script.loaded, false);
  t.equal(script.stats().timers, 0);
  t.strictSame(host.lines, []);
});
