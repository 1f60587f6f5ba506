/** Follows docs/guides/kafka.md with both relays at once. Each reads the topic that is named after its language. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { Lumesh } from 'lumesh-client';
import type { Test } from 'tap';
import { claimPorts } from '../../../support/ports.js';
import { NODE } from '../../../support/program.js';
import { until } from '../../../support/until.js';
import { Guide } from '../../guides/guide.js';
import { type Broker, KAFKA_FOLDER } from './broker.js';

const LANGUAGES = ['TypeScript', 'Python'] as const;
/** Kafka accepts records of up to 1 MiB by default. Base64 adds a third, and JSON needs six bytes for a zero. */
const VALUES = [Buffer.from('\ufeffGrüße'), Buffer.alloc(0), Buffer.alloc(1e6, 255), Buffer.alloc(1e6, 0)];

export async function followGuide(t: Test, broker: Broker): Promise<void> {
  const ports = await claimPorts(27);
  const url = `http://127.0.0.1:${ports[3]}`;
  const guides = LANGUAGES.map((language) => {
    const env = `env KAFKA_BROKERS=${broker.address} KAFKA_TOPICS=${language} KAFKA_GROUP=${language} KAFKA_SESSION_SECONDS=6 LUMESH_URL=${url}`;
    const rewrite = (text: string): string =>
      text
        .replace('node relay', `${env} ${NODE} relay`)
        .replace('python3 relay', `${env} $&`)
        .replace('lumesh start', `$& --set servers.0.port=${ports[4]} --set servers.1.port=0`);
    const guide = new Guide(t, 'kafka', language, ports, { packages: join(KAFKA_FOLDER, 'node_modules'), rewrite });
    for (const file of ['lumesh.yaml', 'relay.mjs', 'relay.py'])
      cpSync(join('examples/kafka-relay', file), join(guide.folder, file));
    return guide;
  });
  await guides[0].waitFor(guides[0].start('lumesh start'), '"event":"ready"');
  const lumesh = new Lumesh({ url });
  for (const topic of LANGUAGES) {
    const key = `order:${topic}`;
    // A relay that crashed before its commit has published the first record already.
    await lumesh.publish(key, VALUES[0], { idempotencyKey: `${topic}/0/0` });
    const skipped = [{ key }, { value: 'x' }, { key: 'a b', value: 'x' }, { key: Buffer.from([255]), value: 'x' }];
    for (const record of [{ key, value: 'duplicate' }, ...skipped, ...VALUES.map((value) => ({ key, value }))])
      await broker.produce([{ topic, ...record }]);
  }
  const relays = guides.map((guide) => guide.start('relay.mjs'));
  const whileRunning = (condition: () => Promise<boolean> | boolean, what: string) =>
    until(() => {
      for (const relay of relays) if (relay.isOver) throw new Error(`a relay exited: ${relay.output}`);
      return condition();
    }, what);
  for (const [index, language] of LANGUAGES.entries()) {
    const read = (limit: number) => lumesh.history(`order:${language}`, { limit });
    await whileRunning(async () => (await read(0)).position.endsWith(':5'), 'the records are stored');
    const { messages } = await read(VALUES.length);
    t.ok(
      VALUES.every((value, i) => value.equals(messages[i].bytes())),
      `${language}: the values are unchanged`,
    );
    await broker.produce([{ topic: language, key: `order:${language}`, value: '{"id":17}' }]);
    await whileRunning(async () => (await read(0)).position.endsWith(':6'), 'the JSON record is stored');
    t.match((await read(1)).messages, [{ data: '{"id":17}', asString: false }], `${language}: JSON is not a string`);
    t.equal(relays[index].output.match(/skipped/g)?.length, 4);
  }

  const subscriber = guides[0].start('/sse');
  await guides[0].waitFor(subscriber, 'event: ready');
  await broker.interrupt(() => whileRunning(() => relays[0].output.includes('Kafka failed'), 'the relay notices'));
  await broker.produce(LANGUAGES.map((topic) => ({ topic, key: 'order:17', value: topic })));
  await whileRunning(
    () => LANGUAGES.every((name) => subscriber.output.includes(`data: ${name}`)),
    'both relays resume',
  );
  for (const relay of relays) relay.signal('SIGTERM');
  t.strictSame(await Promise.all(relays.map(({ ended }) => ended)), [0, 0]);
}
