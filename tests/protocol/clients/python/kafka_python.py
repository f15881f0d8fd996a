"""Writes and reads as ../doc.go says, with kafka-python; as it spoke to Kafka 0.9 where OLD is set."""
import os
import sys
import time

from kafka import KafkaConsumer, KafkaProducer
from kafka.structs import OffsetAndMetadata

age = {"api_version": (0, 9)} if os.environ.get("OLD") else {}


def write(addresses, stream, by, n):
    p = KafkaProducer(bootstrap_servers=addresses.split(","), acks="all", **age)
    sent = []
    for i in range(int(n)):
        text = f"{by} {i} {'x' * (i * 37 % 500)}"
        sent.append(p.send(stream, key=f"k{i % 17}".encode(), value=text.encode()))
    p.flush()
    for s in sent:
        s.get(timeout=30)
    p.close()


def read(addresses, group, n, *streams):
    c = KafkaConsumer(
        *streams,
        bootstrap_servers=addresses.split(","),
        group_id=group,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        **age,
    )
    got, end = 0, time.time() + 60
    while got < int(n):
        if time.time() > end:
            sys.exit(f"only {got} of {n} in a minute")
        for records in c.poll(timeout_ms=500).values():
            for r in records:
                print(r.topic, r.partition, r.offset, r.key.decode(), r.value.decode(), sep="\t")
                got += 1
    c.commit()
    committed = sum(c.committed(p) or 0 for p in c.assignment())
    if committed != int(n):
        sys.exit(f"{committed} messages committed, not {n}")
    c.close()


def copy(addresses, source, target, by, n):
    c = KafkaConsumer(
        source,
        bootstrap_servers=addresses.split(","),
        group_id=by,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        isolation_level="read_committed",
        max_poll_records=100,
    )
    p = KafkaProducer(bootstrap_servers=addresses.split(","), transactional_id=by)
    p.init_transactions()
    copied, tries, end = 0, 0, time.time() + 60
    while copied < int(n):
        if time.time() > end:
            sys.exit(f"only {copied} of {n} in a minute")
        polled = c.poll(timeout_ms=500)
        if not polled:
            continue
        p.begin_transaction()
        sent = [p.send(target, key=r.key, value=r.value, partition=r.partition) for rs in polled.values() for r in rs]
        for s in sent:
            s.get(timeout=30)
        tries += 1
        if tries % 3 == 0:  # as if something went wrong: it is done once more
            p.abort_transaction()
            for at in polled:
                c.seek(at, polled[at][0].offset)
            continue
        offsets = {at: OffsetAndMetadata(c.position(at), "", -1) for at in polled}
        p.send_offsets_to_transaction(offsets, by)
        p.commit_transaction()
        copied += len(sent)
    c.close()
    p.close()


{"write": write, "read": read, "copy": copy}[sys.argv[1]](*sys.argv[2:])
