import t from 'tap';
import { loadFirst, uws } from '../../src/gateway/uws.js';

t.test('uws: loads the library once', async (t) => {
  t.type(uws().App, 'function');
  t.equal(uws(), uws());
});

t.test('uws: skips a release that has no binary for this machine', async (t) => {
  t.equal(loadFirst(['uWebSockets.js-of-the-future', 'uWebSockets.js-20.51', 'uWebSockets.js']).DISABLED, 0);
});

t.test('uws: describes this system and the supported ones if no release loads', async (t) => {
  const here = new RegExp(
    `no binary for Node\\.js ${process.versions.node.replaceAll('.', '\\.')} on ${process.platform} `,
  );
  t.throws(() => loadFirst(['uWebSockets.js-of-the-future']), { message: here });
  t.throws(() => loadFirst([]), { message: /^use Node\.js 20 or 22 .* 24 or 26 with glibc 2\.38/ });
});
