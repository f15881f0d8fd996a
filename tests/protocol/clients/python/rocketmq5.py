"""RocketMQ's Python client of release 5: rocketmq5.py ENDPOINTS RUN STEP... prints "ok   STEP " or "FAIL STEP: why".

Each step has the topic and the consumer group STEP-RUN, which are there already.
"""
import sys
import threading
import time
import traceback

from rocketmq.grpc_protocol import FilterType
from rocketmq.v5.client import ClientConfiguration, Credentials
from rocketmq.v5.consumer import LitePushConsumer, LiteSimpleConsumer, PushConsumer, SimpleConsumer
from rocketmq.v5.consumer.push.message_listener import ConsumeResult, MessageListener
from rocketmq.v5.model import FilterExpression, Message
from rocketmq.v5.producer import Producer, TransactionChecker
from rocketmq.grpc_protocol import TransactionResolution

conf = ClientConfiguration(sys.argv[1], Credentials(), request_timeout=10)
run = sys.argv[2]
PATIENCE = 100


def message(topic, body, **more):
    m = Message()
    m.topic, m.body = topic, body.encode()
    for name, value in more.items():
        if name == "properties":
            for k, v in value.items():
                m.add_property(k, v)
        else:
            setattr(m, name, value)
    return m


class started:
    """A client that is started, and shut down in the end."""

    def __init__(self, client):
        self.client = client

    def __enter__(self):
        self.client.startup()
        if isinstance(self.client, LiteSimpleConsumer):  # its startup does not wait for the settings that carry its quota
            assert self.client._init_settings_event.wait(30), "no settings from the server"
        return self.client

    def __exit__(self, *_):
        self.client.shutdown()


def simple(group, topic, expression=FilterExpression()):
    return started(SimpleConsumer(conf, group, {topic: expression}, await_duration=5))


def take(consumer, n, quiet=0):
    """n messages, acknowledged; none may come for so long after them."""
    got, end = [], time.time() + PATIENCE
    while len(got) < n or quiet and time.time() < end:
        if time.time() > end:
            raise Exception(f"{len(got)} of {n} messages came")
        for m in consumer.receive(32, 20):
            got.append(m)
            consumer.ack(m)
            if len(got) == n:
                end = time.time() + (quiet or PATIENCE)
    if len(got) > n:
        raise Exception(f"{len(got)} messages came instead of {n}: {[m.body for m in got]}")
    return got


def same(got, want):
    if got != want:
        raise Exception(f"{got} instead of {want}")


def normal(topic):
    with started(Producer(conf, (topic,))) as p, simple(topic, topic) as c:
        for i in range(20):
            p.send(message(topic, f"m{i}", tag="t", keys=f"k{i}", properties={"n": str(i)}))
        got = take(c, 20)
        same(sorted(int(m.properties["n"]) for m in got), list(range(20)))
        same({(m.tag, m.delivery_attempt) for m in got}, {("t", 1)})


def filters(topic):
    with started(Producer(conf, (topic,))) as p, simple(topic, topic, FilterExpression("a || b")) as tags, \
            simple(topic + "-sql", topic, FilterExpression("n > 5 AND colour = 'blue'", FilterType.SQL)) as sql:
        for i in range(9):
            p.send(message(topic, str(i), tag="abc"[i % 3], properties={"n": str(i), "colour": "blue"}))
        same(sorted(m.body for m in take(tags, 6)), [b"0", b"1", b"3", b"4", b"6", b"7"])
        same(sorted(m.body for m in take(sql, 3)), [b"6", b"7", b"8"])


def delayed(topic):
    with started(Producer(conf, (topic,))) as p, simple(topic, topic) as c:
        at = int(time.time()) + 4
        recalled = p.send(message(topic, "recalled", delivery_timestamp=at))
        p.send(message(topic, "late", delivery_timestamp=at))
        p.recall_message(topic, recalled.recall_handle)
        same([m.body for m in take(c, 1, quiet=3)], [b"late"])
        if time.time() < at:
            raise Exception("it came early")


class Commits(TransactionChecker):
    def check(self, message):
        return TransactionResolution.COMMIT if message.body == b"orphan" else TransactionResolution.ROLLBACK


def transaction(topic):
    with simple(topic, topic) as c:
        with started(Producer(conf, (topic,), checker=Commits())) as dying:
            for body, end in (("committed", "commit"), ("rolled back", "rollback"), ("orphan", None)):
                t = dying.begin_transaction()
                dying.send(message(topic, body), t)
                if end:
                    getattr(t, end)()
        with started(Producer(conf, (topic,), checker=Commits())):
            same(sorted(m.body for m in take(c, 2)), [b"committed", b"orphan"])


class Listener(MessageListener):
    """Keeps what it got, and fails as long as fails says."""

    def __init__(self, fails=lambda m: False):
        self.got, self.fails, self.lock = [], fails, threading.Lock()

    def consume(self, message):
        with self.lock:
            failed = self.fails(message)
            self.got.append((message, failed))
            return ConsumeResult.FAILURE if failed else ConsumeResult.SUCCESS

    def wait(self, n):
        end = time.time() + PATIENCE
        while sum(not failed for _, failed in self.got) < n:
            if time.time() > end:
                raise Exception(f"{len(self.got)} deliveries, {n} messages were expected")
            time.sleep(0.1)
        return [m for m, failed in self.got if not failed]


def push(topic):
    """The first delivery of each message fails."""
    listener = Listener(lambda m: m.delivery_attempt == 1)
    with started(Producer(conf, (topic,))) as p:
        for i in range(10):
            p.send(message(topic, str(i)))
        with started(PushConsumer(conf, topic, listener, {topic: FilterExpression()})):
            same(sorted(m.body for m in listener.wait(10)), [str(i).encode() for i in range(10)])


def dead(topic):
    """A message that always fails becomes a dead letter: the group's settings say after how many deliveries."""
    listener = Listener(lambda m: True)
    letters = "%DLQ%" + topic
    with started(Producer(conf, (topic,))) as p:
        p.send(message(topic, "poison", properties={"p": "v"}))
        with started(PushConsumer(conf, topic, listener, {topic: FilterExpression()})):
            end = time.time() + PATIENCE
            while True:
                try:
                    with simple(topic + "-letters", letters) as c:
                        got = take(c, 1)
                        break
                except Exception:  # there is no such topic yet
                    if time.time() > end:
                        raise
                    time.sleep(1)
            same([(m.body, m.properties["p"]) for m in got], [(b"poison", "v")])


def ordered(topic):
    """Messages of one group stay in order, also where one fails at first."""
    failed = set()

    def fails(m):  # once; the client counts no further attempts here
        if not m.body.endswith(b"3") or m.body in failed:
            return False
        failed.add(m.body)
        return True
    listener = Listener(fails)
    with started(Producer(conf, (topic,))) as p, started(PushConsumer(conf, topic, listener, {topic: FilterExpression()})):
        for i in range(10):
            for g in "xyz":
                p.send(message(topic, f"{g}{i}", message_group=g))
        got = listener.wait(30)
        for g in "xyz":
            same([m.body for m in got if m.message_group == g], [f"{g}{i}".encode() for i in range(10)])


def priority(topic):
    with started(Producer(conf, (topic,))) as p, simple(topic, topic) as c:
        for n in 1, 3, 2, 1, 2, 3:
            p.send(message(topic, str(n), priority=n))
        same(b"".join(m.body for m in take(c, 6)), b"332211")


def lite(topic):
    """Only subscribed lite topics are read, each in order."""
    listener = Listener()
    with started(Producer(conf, (topic,))) as p, started(LitePushConsumer(conf, topic, topic, listener)) as c:
        c.subscribe_lite("x")
        for i in range(5):
            for name in "zyx":
                p.send(message(topic, f"{name}{i}", lite_topic=name))
        listener.wait(5)
        c.subscribe_lite("y")
        same(b"".join(m.body for m in listener.wait(10)), b"x0x1x2x3x4y0y1y2y3y4")


def exclusive(topic):
    """A lite topic's second subscriber goes on where the first one was."""
    with started(Producer(conf, (topic,))) as p, started(LiteSimpleConsumer(topic, conf, topic, 5)) as first, \
            started(LiteSimpleConsumer(topic, conf, topic, 5)) as second:
        first.subscribe_lite("x")
        p.send(message(topic, "one", lite_topic="x"))
        same(take(first, 1)[0].body, b"one")
        second.subscribe_lite("x")
        p.send(message(topic, "two", lite_topic="x"))
        same(first.receive(32, 20), [])
        same(take(second, 1)[0].body, b"two")


def step(name):
    try:
        globals()[name](f"{name}-{run}")
        print(f"ok   {name} \n", end="", flush=True)  # one write, because the steps run in threads
    except BaseException as e:
        traceback.print_exc()
        print(f"FAIL {name}: {type(e).__name__} {e}\n", end="", flush=True)


threads = [threading.Thread(target=step, args=(name,)) for name in sys.argv[3:]]
for t in threads:
    t.start()
for t in threads:
    t.join()
