/** Tests that a Lua API call that exceeds the memory limit raises a script error and leaves the VM usable. */
import t from 'tap';
import { loadScript, RUN_ENTRY } from '../harness.js';

const CALLS: Readonly<Record<string, string>> = {
  'decoding a wide array': 'return #mix.json_decode("[" .. string.rep("0,", 900000) .. "0]")',
  'decoding many tables': 'return #mix.json_decode("[" .. string.rep("{},", 200000) .. "0]")',
  'decoding escaped strings': String.raw`return #mix.json_decode("[" .. string.rep('"\\u20ac12345678901234567890",', 150000) .. "0]")`,
  'encoding long strings': 'local s = string.rep("x", 2e6) return #mix.json_encode({s, s, s, s})',
  'splitting a long string': 'return #mix.str_split(string.rep("abc,", 400000), ",")',
  'unpacking many values':
    'return #mix.php_unpack("Na/C*", string.rep("x", 262144)) + #mix.php_unpack("C*", string.rep("x", 3e6))',
  'packing a long string': 'return #mix.php_pack("a16000000", "x")',
};

for (const [name, code] of Object.entries(CALLS)) {
  t.test(`Memory limit: ${name} fails and leaves the VM usable`, async (t) => {
    const { run, host } = await loadScript(t, RUN_ENTRY, { memoryLimitMb: 8, cpuLimitMs: 60_000 });
    for (let i = 0; i < 3; i++) {
      t.match(run(code), /^error: .*(not enough memory|attempt to get length of a nil value)/);
      t.equal(run('return mix.json_encode(mix.json_decode("[1,{}]"))'), '[1,{}]');
    }
    t.strictSame(host.errors, []);
  });
}
