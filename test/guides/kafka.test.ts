/** Follows docs/guides/kafka.md with a real broker. examples/kafka-relay.test.ts covers crashes and rebalances. */
import { join } from 'node:path';
import t from 'tap';
import { KAFKA_FOLDER, kafkaIsMissing, startBroker } from '../examples/kafka/broker.js';
import { testGuide } from './guide.js';

t.test('Guide kafka', { skip: kafkaIsMissing }, async (t) => {
  const broker = await startBroker(t, 'orders', 1);
  await broker.produce([{ key: 'order:17', value: '{"status":"paid"}' }]);
  let groups = 0;
  // Each language has its own consumer group, so it reads the topic from the start.
  const rewrite = (text: string): string =>
    text.replaceAll('127.0.0.1:9092', broker.address).replace(/(?<=['"])relay(?=['"])/g, `relay-${++groups}`);
  const options = { python: ['confluent_kafka'], packages: join(KAFKA_FOLDER, 'node_modules'), rewrite };

  testGuide(t, 'kafka', options, async (t, guide) => {
    await guide.startDemo();
    const subscriber = guide.start('/sse');
    await guide.waitFor(subscriber, 'event: ready');
    // A relay that crashed before its commit has published the first record already.
    const body = JSON.stringify({ channel: 'order:17', data: 'before the crash', idempotencyKey: 'orders/0/0' });
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
    t.ok((await fetch(`http://${guide.address(6789)}/v2/publish`, request)).ok);

    guide.start('relay.ts');
    const value = `{"status":"shipped","by":"${guide.language}"}`;
    await broker.produce([{ key: 'order:17', value }]);
    await guide.waitFor(subscriber, `data: ${value}`);
    t.notMatch(subscriber.output, 'paid', 'the first record is not delivered again');
  });
});
