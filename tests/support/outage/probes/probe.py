"""Runs Python clients, and prints the events that package outage evaluates. The arguments are those of Probe.java."""

import itertools
import os
import ssl
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import confluent_kafka
import paho.mqtt.client as mqtt
import pika
from pika.adapters.blocking_connection import BlockingChannel

KEYS = 6
PARTITIONS = 3
INTERVAL = 0.1
USER, PASSWORD = "app", "a long password"

Sender = Callable[[int], None]


def report(flow: str, event: str, number: int, detail: object = "") -> None:
    # A single write keeps the lines of different threads apart.
    os.write(1, f"event {int(time.time() * 1000)} {flow} {event} {number} {detail!r}\n".encode())


def connect_pika(flow: str, addresses: list[str]) -> Sender:
    """Uses a durable queue. pika does not reconnect, so the probe tries the next address after each error."""

    def open_channel(candidates: Iterator[str]) -> BlockingChannel:
        host, port = next(candidates).split(":")
        tls = pika.SSLOptions(ssl.create_default_context(), host) if "tls" in flow else None
        parameters = pika.ConnectionParameters(host, int(port), credentials=pika.PlainCredentials(USER, PASSWORD), ssl_options=tls)
        return pika.BlockingConnection(parameters).channel()

    def consume() -> None:
        candidates = itertools.cycle(addresses)
        while True:
            try:
                channel = open_channel(candidates)
                for method, _, body in channel.consume(flow):
                    report(flow, "received", int(body))
                    channel.basic_ack(method.delivery_tag)
            except (pika.exceptions.AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException, OSError) as error:
                print(f"consumer of {flow}: {error!r}", file=sys.stderr)
                time.sleep(INTERVAL)

    publisher_candidates = itertools.cycle(addresses)
    publisher = open_channel(publisher_candidates)
    # Without a single active consumer, a quick reconnect can get new messages before the failed node's are requeued.
    # Only the benchmark uses quorum queues, and it does not check the order.
    arguments = {"x-queue-type": "quorum"} if "quorum" in flow else {"x-single-active-consumer": True}
    publisher.queue_declare(flow, durable=True, arguments=arguments)
    publisher.confirm_delivery()
    threading.Thread(target=consume).start()

    def send(number: int) -> None:
        nonlocal publisher
        if not publisher.is_open:
            publisher = open_channel(publisher_candidates)
            publisher.confirm_delivery()
        publisher.basic_publish("", flow, str(number), pika.BasicProperties(delivery_mode=pika.DeliveryMode.Persistent))
        report(flow, "acked", number)

    return send


def connect_paho(flow: str, addresses: list[str]) -> Sender:
    """Uses QoS 1 and persistent sessions. Paho reconnects by itself, but only to one address."""
    host, port = addresses[0].split(":")

    def new_client(role: str) -> mqtt.Client:
        client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, f"{flow}-{role}", clean_session=False)
        client.username_pw_set(USER, PASSWORD)
        if "tls" in flow:
            client.tls_set()
        client.connect(host, int(port))
        return client

    consumer = new_client("consumer")
    consumer.on_message = lambda _client, _data, message: report(flow, "received", int(message.payload))
    consumer.subscribe(flow, qos=1)
    consumer.loop_start()

    acknowledged = threading.Semaphore(0)
    publisher = new_client("publisher")
    publisher.on_publish = lambda *_: acknowledged.release()
    publisher.loop_start()

    def send(number: int) -> None:
        # Paho sends a message that is published while it reconnects before the older ones, so the probe waits for each.
        publisher.publish(flow, str(number), qos=1)
        acknowledged.acquire()
        report(flow, "acked", number)

    return send


def connect_librdkafka(flow: str, addresses: list[str]) -> Sender:
    """Uses a producer and a consumer group. Only an idempotent producer keeps the order when it retries."""
    config = {"bootstrap.servers": ",".join(addresses)}
    if "login" in flow:
        config |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": USER, "sasl.password": PASSWORD}
    if "tls" in flow:
        config |= {"security.protocol": "SASL_SSL", "ssl.ca.location": os.environ["SSL_CERT_FILE"]}
    consumer = confluent_kafka.Consumer(config | {"group.id": flow})
    consumer.subscribe([flow])
    producer = confluent_kafka.Producer(config | {"enable.idempotence": "idempotent" in flow})

    def consume() -> None:
        while True:
            message = consumer.poll(1)
            if message is not None and message.error() is None:
                report(flow, "received", int(message.value()))

    def run_callbacks() -> None:
        while True:
            producer.poll(1)

    def send(number: int) -> None:
        producer.produce(flow, str(number), str(number % KEYS), partition=number % PARTITIONS,
                         on_delivery=lambda error, _: report(flow, "failed" if error else "acked", number, error or ""))

    threading.Thread(target=consume).start()
    threading.Thread(target=run_callbacks).start()
    return send


def send_forever(flow: str, send: Sender, pause_file: Path) -> None:
    for number in itertools.count(1):
        time.sleep(INTERVAL)
        while pause_file.exists():
            time.sleep(INTERVAL)
        report(flow, "sent", number)
        try:
            send(number)
        except Exception as error:  # noqa: BLE001 - each library has its own exceptions
            report(flow, "failed", number, error)


def main(pause_file: str, *flows: str) -> None:
    libraries = {"pika": connect_pika, "paho": connect_paho, "librdkafka": connect_librdkafka}
    for library, flow, addresses in zip(flows[::3], flows[1::3], flows[2::3], strict=True):
        send = libraries[library](flow, addresses.split(","))
        threading.Thread(target=send_forever, args=(flow, send, Path(pause_file))).start()


if __name__ == "__main__":
    main(*sys.argv[1:])
