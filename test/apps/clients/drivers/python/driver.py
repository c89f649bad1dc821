"""Runs librdkafka clients on request. The package clients describes the protocol."""

import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer, TopicPartition


class Client:
    """One producer or consumer, with a thread for its requests."""

    producer: Producer
    topic: str

    def __init__(self, name: str, args: list[str]) -> None:
        self.name = name
        self.thread = ThreadPoolExecutor(max_workers=1)
        self.config: dict[str, str | bool] = {"client.id": name, "bootstrap.servers": args[0]}
        if len(args) > 1:
            self.config |= {
                "security.protocol": "SASL_SSL",
                "ssl.ca.location": args[1],
                "sasl.mechanism": "PLAIN",
                "sasl.username": args[2],
                "sasl.password": args[3],
            }

    def report(self, event: str, error: object = None) -> None:
        line = f"{self.name} {event} {error or ''}".strip().replace("\n", " ")
        os.write(1, f"{line}\n".encode())

    def handle(self, operation: str, *args: str) -> None:
        if operation == "send":
            self.send(int(args[0]), args[1])
            return
        try:
            if operation == "open":
                self.open(*args)
            else:
                getattr(self.producer, f"{operation}_transaction")()
            self.report("done ok")
        except KafkaException as e:
            self.report("done retry" if e.args[0].retriable() else "done error", e)

    def open(self, kind: str, topic: str, identity: str) -> None:
        self.topic = topic
        if kind in ("classic", "consumer", "assigned"):
            threading.Thread(target=self.consume, args=(kind, identity)).start()
            return
        if kind == "idempotent":
            self.config["enable.idempotence"] = True
        if kind == "idempotent" and "TIDEMARK_OUTAGE_TIME" in os.environ:
            # librdkafka gets a fatal error if part of a batch times out while Kafka has too few in-sync replicas.
            self.config["message.timeout.ms"] = "900000"
        if kind == "transactional":
            self.config["transactional.id"] = identity
        self.producer = Producer(self.config)
        threading.Thread(target=self.deliver_reports).start()
        if kind == "transactional":
            self.producer.init_transactions()

    def deliver_reports(self) -> None:
        while True:
            try:
                self.producer.poll(1)
            except KafkaException as e:
                self.report("error", e)

    def send(self, partition: int, value: str) -> None:
        def delivered(error: object, _message: object = None) -> None:
            self.report(f"{'failed' if error else 'acked'} {value}", error)

        try:
            self.producer.produce(self.topic, value, key=value, partition=partition, on_delivery=delivered)
        except KafkaException as e:
            delivered(e)

    def consume(self, kind: str, group: str) -> None:
        self.config["group.id"] = group  # the binding demands one even for assign
        if kind == "assigned":
            self.config["enable.auto.commit"] = False
        elif kind == "consumer":  # older releases do not know the setting
            self.config["group.protocol"] = kind
        consumer = Consumer(self.config)
        if kind == "assigned":
            partitions = consumer.list_topics(self.topic).topics[self.topic].partitions
            consumer.assign([TopicPartition(self.topic, p, OFFSET_END) for p in partitions])
        else:
            consumer.subscribe([self.topic])
        while True:
            message = consumer.poll(1)
            if message is None:
                continue
            if message.error():
                self.report("error", message.error())
            else:
                self.report(f"read {(message.value() or b'').decode()}")


def main() -> None:
    clients: dict[str, Client] = {}
    for line in sys.stdin:
        name, *request = line.split()
        if name not in clients:
            clients[name] = Client(name, sys.argv[1:])
        clients[name].thread.submit(clients[name].handle, *request)
    os._exit(0)


if __name__ == "__main__":
    main()
