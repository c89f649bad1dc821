"""Runs kafka-python or aiokafka consumers on request, without security. The first argument names the library,
and the package clients describes the rest."""

import asyncio
import os
import sys
import threading


def report(name: str, event: str, error: object = None) -> None:
    line = f"{name} {event} {repr(error) if error else ''}".strip().replace("\n", " ")
    os.write(1, f"{line}\n".encode())


class KafkaPython:
    """One consumer of kafka-python."""

    def __init__(self, name: str, bootstrap: str) -> None:
        self.name = name
        self.config = {"client_id": name, "bootstrap_servers": bootstrap}

    def open(self, kind: str, topic: str, group: str) -> None:
        import kafka

        if kind == "classic":
            consumer = kafka.KafkaConsumer(topic, group_id=group, **self.config)
        else:
            consumer = kafka.KafkaConsumer(**self.config)
            consumer.assign([kafka.TopicPartition(topic, p) for p in consumer.partitions_for_topic(topic)])
        threading.Thread(target=self.consume, args=(consumer,)).start()

    def consume(self, consumer: object) -> None:
        while True:
            try:
                for message in consumer:
                    report(self.name, f"read {(message.value or b'').decode()}")
            except Exception as e:
                report(self.name, "error", e)
                if not getattr(e, "retriable", False):  # release 3.0 can raise one when a connection closes
                    return


class AioKafka:
    """One consumer of aiokafka."""

    def __init__(self, name: str, bootstrap: str) -> None:
        self.name = name
        self.config = {"client_id": name, "bootstrap_servers": bootstrap}

    def open(self, kind: str, topic: str, group: str) -> None:
        consuming = self.consume(topic, group if kind == "classic" else None)
        threading.Thread(target=asyncio.run, args=(consuming,)).start()

    async def consume(self, topic: str, group: str | None) -> None:
        import aiokafka

        try:
            async with aiokafka.AIOKafkaConsumer(topic, group_id=group, **self.config) as consumer:
                async for message in consumer:
                    report(self.name, f"read {(message.value or b'').decode()}")
        except Exception as e:
            report(self.name, "error", e)


def main() -> None:
    library = AioKafka if sys.argv[1] == "aiokafka" else KafkaPython
    for line in sys.stdin:
        name, _open, *args = line.split()
        try:
            library(name, sys.argv[2]).open(*args)
            report(name, "done ok")
        except Exception as e:
            report(name, "done error", e)
    os._exit(0)


if __name__ == "__main__":
    main()
