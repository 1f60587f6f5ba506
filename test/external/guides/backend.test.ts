/** Follows docs/guides/backend.md. */
import t from 'tap';
import { missing } from '../../support/missing.js';
import { testGuide } from './guide.js';

testGuide(t, 'backend', { skip: missing('curl', '--version') }, async (t, guide) => {
  await guide.startDemo();
  const subscriber = guide.start('/sse');
  await guide.waitFor(subscriber, 'event: ready');
  await guide.check('publish.ts');
  // This message follows any duplicate that the program has caused.
  await fetch(`http://${guide.address(6809)}/v2/publish`, {
    method: 'POST',
    headers: { authorization: 'Bearer shop:guide-password-never-use-in-production' },
    body: '{"channel":"news","data":"Hello"}',
  });
  await guide.waitFor(subscriber, 'data: Hello');
  const payloads = subscriber.output.match(/(?<=^data: ).*/gm)?.slice(1);
  t.strictSame(payloads, ['{"title":"We are open"}', '{"title":"Sale"}', 'Hello']);
});
