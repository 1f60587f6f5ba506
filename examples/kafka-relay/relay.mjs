/**
 * Publishes each record of Kafka topics to the lumesh channel that its key names. Run several copies to share the
 * partitions. A record can be read twice after a crash or a rebalance, but it is delivered once.
 */
import { isUtf8 } from 'node:buffer';
import { setTimeout as sleep } from 'node:timers/promises';
import { Consumer } from '@platformatic/kafka';
import { Lumesh, LumeshError } from 'lumesh-client';

const {
  KAFKA_BROKERS = '127.0.0.1:9092',
  KAFKA_TOPICS = 'orders',
  KAFKA_GROUP = 'lumesh-relay',
  KAFKA_SESSION_SECONDS = '30',
  LUMESH_URL = 'http://127.0.0.1:6789',
  LUMESH_USER,
  LUMESH_PASSWORD,
} = process.env;
/** The maximum number of records between two commits. */
const BATCH_SIZE = 256;

const lumesh = new Lumesh({ url: LUMESH_URL.split(','), user: LUMESH_USER, password: LUMESH_PASSWORD });
const KAFKA_OPTIONS = {
  clientId: 'lumesh-relay',
  groupId: KAFKA_GROUP,
  bootstrapBrokers: KAFKA_BROKERS.split(','),
  sessionTimeout: KAFKA_SESSION_SECONDS * 1000,
  heartbeatInterval: KAFKA_SESSION_SECONDS * 100,
  maxWaitTime: 500,
  // Offsets are committed only after lumesh has confirmed the records.
  autocommit: false,
};

/** Publishes a record, and retries until lumesh confirms it or refuses its channel name. */
async function publish({ topic, partition, offset, key, value }) {
  // Every relay derives the same key from a record, so lumesh recognizes a record that is read again.
  const idempotencyKey = `${topic}/${partition}/${offset}`;
  if (!key || !isUtf8(key) || !value)
    return console.error(`skipped ${idempotencyKey}: a record needs a text key and a value`);
  for (;;) {
    try {
      // The producer has already serialized the value, so JSON must not arrive as a string.
      const options = { idempotencyKey, asString: false };
      return await lumesh.publish(String(key), isUtf8(value) ? String(value) : value, options);
    } catch (error) {
      if (error.field === 'channel') return console.error(`skipped ${idempotencyKey}: ${error.message}`);
      if (!(error instanceof LumeshError && error.retry)) {
        console.error(`cannot publish ${idempotencyKey}: ${error.message}`);
        process.exit(1);
      }
      console.error(`retrying ${idempotencyKey}: ${error.message}`);
      await sleep(1000);
    }
  }
}

/**
 * Publishes the records of different channels in parallel, and those of one channel one at a time. After a rebalance,
 * this relay and a partition's new owner can both publish its records. Neither sends a record before the previous one
 * is stored, so the order holds.
 */
async function publishAll(records) {
  const channels = Map.groupBy(records, ({ key }) => String(key));
  const publishInOrder = async (ofChannel) => {
    for (const record of ofChannel) await publish(record);
  };
  await Promise.all([...channels.values()].map(publishInOrder));
}

/** Commits the last record of each partition. If that fails, as it can in a rebalance, the records are read again. */
async function commit(records) {
  const last = new Map(records.map((record) => [`${record.topic}/${record.partition}`, record]));
  try {
    await Promise.all([...last.values()].map((record) => record.commit()));
  } catch (error) {
    console.error(`offsets were not committed: ${error.message}`);
  }
}

async function relay(consumer) {
  consumer.on('consumer:group:join', ({ assignments = [] }) => {
    const names = assignments.flatMap(({ topic, partitions }) => partitions.map((number) => `${topic}/${number}`));
    console.log(`assigned partitions: ${names.join(' ') || 'none'}`);
  });
  const stream = await consumer.consume({
    topics: KAFKA_TOPICS.split(','),
    mode: 'committed',
    fallbackMode: 'earliest',
  });
  for await (const first of stream) {
    const records = [first];
    while (records.length < BATCH_SIZE && stream.readableLength > 0) records.push(stream.read());
    await publishAll(records);
    await commit(records);
  }
}

let consumer;
let isStopping = false;
// Leaving the group hands the partitions over at once. Records that are not committed yet go to the next owner.
const leave = () => consumer.close(true).catch((error) => console.error(`cannot leave the group: ${error.message}`));
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => {
    isStopping = true;
    leave().then(() => process.exit());
  });
}

// The Kafka client gives up after a few seconds without a broker. A new consumer resumes at the committed offsets.
while (!isStopping) {
  consumer = new Consumer(KAFKA_OPTIONS);
  try {
    await new Promise((resolve, reject) => relay(consumer.on('error', reject)).then(resolve, reject));
  } catch (error) {
    console.error(`Kafka failed, retrying: ${error.message}`);
    await leave();
    await sleep(1000);
  }
}
