"""The Python version of relay.mjs. It publishes each record of Kafka topics to the lumesh channel that its key names."""

import logging
import os
import signal
import sys
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaException
from lumesh_client import Lumesh, LumeshError

BATCH_SIZE = 256
"""The maximum number of records between two commits."""

setting = os.environ.get
lumesh = Lumesh(
    setting("LUMESH_URL", "http://127.0.0.1:6789").split(","),
    user=setting("LUMESH_USER"),
    password=setting("LUMESH_PASSWORD"),
)
session_seconds = int(setting("KAFKA_SESSION_SECONDS", "30"))
consumer = Consumer({
    "bootstrap.servers": setting("KAFKA_BROKERS", "127.0.0.1:9092"),
    "group.id": setting("KAFKA_GROUP", "lumesh-relay"),
    "session.timeout.ms": session_seconds * 1000,
    "heartbeat.interval.ms": session_seconds * 100,
    "auto.offset.reset": "earliest",
    # Offsets are committed only after lumesh has confirmed the records.
    "enable.auto.commit": False,
})
is_stopping = False


def text_or_bytes(value):
    try:
        return None if value is None else value.decode()
    except UnicodeDecodeError:
        return value


def publish(record):
    """Publishes a record, and retries until lumesh confirms it or refuses its channel name."""
    # Every relay derives the same key from a record, so lumesh recognizes a record that is read again.
    key = f"{record.topic()}/{record.partition()}/{record.offset()}"
    channel, data = text_or_bytes(record.key()), text_or_bytes(record.value())
    if not isinstance(channel, str) or data is None:
        return logging.warning("skipped %s: a record needs a text key and a value", key)
    while not is_stopping:
        try:
            # The producer has already serialized the value, so JSON must not arrive as a string.
            return lumesh.publish(channel, data, idempotency_key=key, as_string=False)
        except LumeshError as error:
            if error.field == "channel":
                return logging.warning("skipped %s: %s", key, error)
            if not error.retry:
                sys.exit(f"cannot publish {key}: {error}")
            logging.warning("retrying %s: %s", key, error)
            time.sleep(1)


def relay_batch(threads):
    """Publishes the records of different channels in parallel, and those of one channel one at a time."""
    first = consumer.poll(1)
    channels = defaultdict(list)
    for record in [] if first is None else [first, *consumer.consume(BATCH_SIZE - 1, timeout=0)]:
        if not (error := record.error()):
            channels[record.key()].append(record)
        elif error.fatal():
            raise KafkaException(error)
        else:
            logging.warning("Kafka failed, retrying: %s", error)
    list(threads.map(lambda records: [publish(record) for record in records], channels.values()))
    try:
        if channels:
            consumer.commit(asynchronous=False)
    except KafkaException as error:
        # This can happen in a rebalance, and the records are then read again.
        logging.warning("offsets were not committed: %s", error)


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
consumer.subscribe(setting("KAFKA_TOPICS", "orders").split(","))
with ThreadPoolExecutor(16) as threads:
    try:
        while True:
            relay_batch(threads)
    finally:
        is_stopping = True
        # Leaving the group hands the partitions over at once.
        consumer.close()
