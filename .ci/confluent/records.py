"""Reads and writes Avro records with Confluent's Kafka client and serializers."""

import json
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext


def read(broker: str, registry: SchemaRegistryClient, topic: str) -> None:
    """Prints a line with each record's key and value. Their schemas come only from the registry."""
    decode = AvroDeserializer(registry)
    consumer = Consumer({"bootstrap.servers": broker, "group.id": "confluent", "enable.auto.commit": False})
    partition = TopicPartition(topic, 0, OFFSET_BEGINNING)
    first, end = consumer.get_watermark_offsets(partition)
    consumer.assign([partition])
    for record in consumer.consume(end - first):
        check(record.error(), record)
        key = decode(record.key(), SerializationContext(topic, MessageField.KEY))
        value = decode(record.value(), SerializationContext(topic, MessageField.VALUE))
        print(json.dumps([key, value]))
    consumer.close()


def write(broker: str, registry: SchemaRegistryClient, topic: str) -> None:
    """Sends a JSON list of records, each with Key, KeySchema, Value and ValueSchema."""
    producer = Producer({"bootstrap.servers": broker, "enable.idempotence": True})
    for record in json.load(sys.stdin):
        encode_key = AvroSerializer(registry, record["KeySchema"])
        encode_value = AvroSerializer(registry, record["ValueSchema"])
        key = encode_key(record["Key"], SerializationContext(topic, MessageField.KEY))
        value = encode_value(record["Value"], SerializationContext(topic, MessageField.VALUE))
        producer.produce(topic, key=key, value=value, on_delivery=check)
    producer.flush()


def check(error: KafkaError | None, _: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def main(verb: str, broker: str, url: str, topic: str) -> None:
    run = {"read": read, "write": write}[verb]
    run(broker, SchemaRegistryClient({"url": url}), topic)


if __name__ == "__main__":
    main(*sys.argv[1:])
