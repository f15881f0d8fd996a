"""Writes and reads as ../doc.go says, with confluent-kafka; as it spoke to Kafka 0.9 where OLD is set, and in groups by
the protocol that GROUP_PROTOCOL names."""
import os
import sys
import time

from confluent_kafka import Consumer, Producer, ShareConsumer, TopicPartition

old = bool(os.environ.get("OLD"))
age = {"api.version.request": False, "broker.version.fallback": "0.9.0"} if old else {}


def write(addresses, stream, by, n):
    failed = []
    p = Producer({"bootstrap.servers": addresses, "enable.idempotence": not old, **age})
    for i in range(int(n)):
        text = f"{by} {i} {'x' * (i * 37 % 500)}"
        p.produce(stream, text, f"k{i % 17}", callback=lambda e, _: e and failed.append(e))
    left = p.flush(60)
    if failed or left:
        sys.exit(f"{left} not confirmed, failed: {failed[:3]}")


def show(r):
    if r.error():
        sys.exit(str(r.error()))
    print(r.topic(), r.partition(), r.offset(), r.key().decode(), r.value().decode(), sep="\t")


def read(addresses, group, n, *streams):
    if os.environ.get("GROUP_PROTOCOL") == "share":
        return read_shared(addresses, group, int(n), list(streams))
    c = Consumer(
        {
            "bootstrap.servers": addresses,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "group.protocol": os.environ.get("GROUP_PROTOCOL", "classic"),
            **age,
        }
    )
    c.subscribe(list(streams))
    got, end = 0, time.time() + 60
    while got < int(n):
        if time.time() > end:
            sys.exit(f"only {got} of {n} in a minute")
        for r in c.consume(500, 0.5):
            show(r)
            got += 1
    c.commit(asynchronous=False)
    committed = sum(p.offset for p in c.committed(c.assignment(), 10))
    if committed != int(n):
        sys.exit(f"{committed} messages committed, not {n}")
    c.close()


def read_shared(addresses, group, n, streams):
    c = ShareConsumer({"bootstrap.servers": addresses, "group.id": group})
    c.subscribe(streams)
    got, end = 0, time.time() + 60
    while got < n:
        if time.time() > end:
            sys.exit(f"only {got} of {n} in a minute")
        for r in c.poll(0.5):
            show(r)
            got += 1
        failed = [e for e in c.commit_sync(30).values() if e]
        if failed:
            sys.exit(f"not acknowledged: {failed[:3]}")
    c.close()


def copy(addresses, source, target, by, n):
    c = Consumer(
        {
            "bootstrap.servers": addresses,
            "group.id": by,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "isolation.level": "read_committed",
        }
    )
    c.subscribe([source])
    p = Producer({"bootstrap.servers": addresses, "transactional.id": by})
    p.init_transactions(30)
    copied, tries, end = 0, 0, time.time() + 60
    while copied < int(n):
        if time.time() > end:
            sys.exit(f"only {copied} of {n} in a minute")
        rs = c.consume(100, 0.5)
        if not rs:
            continue
        p.begin_transaction()
        for r in rs:
            if r.error():
                sys.exit(str(r.error()))
            p.produce(target, r.value(), r.key(), partition=r.partition())
        p.flush(30)
        tries += 1
        if tries % 3 == 0:  # as if something went wrong: it is done once more
            p.abort_transaction(30)
            for at in c.committed(c.assignment(), 10):
                c.seek(TopicPartition(at.topic, at.partition, max(at.offset, 0)))
            continue
        p.send_offsets_to_transaction(c.position(c.assignment()), c.consumer_group_metadata(), 30)
        p.commit_transaction(30)
        copied += len(rs)
    c.close()


{"write": write, "read": read, "copy": copy}[sys.argv[1]](*sys.argv[2:])
