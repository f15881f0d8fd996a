"""Scenarios for rstream. Each has its own event loop, and uses its name for the streams that it creates."""

import asyncio
import ssl

import rstream.connection
import rstream.constants
from rstream import (
    AMQPMessage,
    CompressionType,
    Consumer,
    ConsumerOffsetSpecification,
    FilterConfiguration,
    OffsetNotFound,
    OffsetSpecification,
    OffsetType,
    Producer,
    RawMessage,
    RouteType,
    SuperStreamConsumer,
    SuperStreamCreationOption,
    SuperStreamProducer,
    amqp_decoder,
)
from rstream.recovery import BackOffRecoveryStrategy
from scenarios import (
    CA_FILE,
    TIMEOUT,
    VHOST,
    close_connections,
    equal,
    host,
    numbers,
    run,
)

# The client has no settings for these timeouts. Their defaults, 3 and 10 seconds, are too short for a busy machine.
rstream.connection.CONNECT_TIMEOUT = TIMEOUT
rstream.constants.DEFAULT_REQUEST_TIMEOUT = TIMEOUT

FIRST = ConsumerOffsetSpecification(OffsetType.FIRST, None)


def settings(node, **overrides):
    return {"host": host(node), "vhost": VHOST, "username": "guest", "password": "guest", **overrides}


async def create(stream, **overrides):
    """Creates a stream and returns a producer."""
    producer = Producer(**settings(1, **overrides))
    await producer.start()
    await producer.create_stream(stream)
    return producer


async def take(queue, count):
    return [await asyncio.wait_for(queue.get(), TIMEOUT) for _ in range(count)]


async def send(producer, stream, messages, **options):
    """Sends a batch, and waits until all of its messages are confirmed."""
    statuses = asyncio.Queue()
    await producer.send_batch(stream, messages, on_publish_confirm=statuses.put, **options)
    equal([True] * len(messages), [status.is_confirmed for status in await take(statuses, len(messages))])


async def subscribe(stream, consumer=None, offset=FIRST, **options):
    """Returns a queue of the messages that a new subscription receives."""
    consumer = consumer or Consumer(**settings(2))
    await consumer.start()
    messages = asyncio.Queue()
    await consumer.subscribe(stream, lambda message, _: messages.put(message), offset_specification=offset, **options)
    return messages


async def management(name):
    producer = await create(name)
    await producer.create_stream(name, exists_ok=True)
    equal(True, await producer.stream_exists(name))
    await producer.delete_stream(name)
    equal(False, await producer.stream_exists(name))


async def raw_bytes(name):
    """The messages of this client need not be AMQP."""
    bodies = [b"\xff\x00" + body for body in numbers(0, 1000)]
    await send(await create(name), name, bodies)
    equal(bodies, await take(await subscribe(name), 1000))
    equal(bodies[990:], await take(await subscribe(name, offset=ConsumerOffsetSpecification(OffsetType.OFFSET, 990)), 10))


async def deduplication(name):
    first = await create(name)
    await send(first, name, [RawMessage(body, int(body)) for body in numbers(1, 100)], publisher_name="orders")
    await first.close()
    second = Producer(**settings(2))
    await second.start()
    await send(second, name, [RawMessage(body, int(body)) for body in numbers(50, 150)], publisher_name="orders")
    equal(numbers(1, 150), await take(await subscribe(name), 149))


async def sub_entries(name):
    producer = await create(name)
    await producer.send_sub_entry(name, [AMQPMessage(body=body) for body in numbers(0, 50)], CompressionType.No)
    await producer.send_sub_entry(name, [AMQPMessage(body=body) for body in numbers(50, 100)], CompressionType.Gzip)
    equal(numbers(0, 100), [message.body for message in await take(await subscribe(name, decoder=amqp_decoder), 100)])


async def offset_tracking(name):
    await send(await create(name), name, numbers(0, 100))
    first, second = Consumer(**settings(0)), Consumer(**settings(2))
    await first.start()
    await second.start()
    await first.store_offset(name, "billing", 41)
    while True:
        try:
            return equal(41, await second.query_offset(name, "billing"))
        except OffsetNotFound:
            await asyncio.sleep(0.1)


async def filtering(name):
    """The consumer accepts everything that arrives, so the broker must do the filtering."""

    async def color(message):
        return message.application_properties["color"]

    producer = await create(name, filter_value_extractor=color)
    for body, value in zip(numbers(0, 4), ["red", "blue", "green", "red"], strict=True):
        await send(producer, name, [AMQPMessage(body=body, application_properties={"color": value})])
    messages = await subscribe(name, decoder=amqp_decoder, filter_input=FilterConfiguration(["red"], lambda _: True))
    equal([b"0", b"3"], [message.body for message in await take(messages, 2)])


async def single_active(name):
    async def join(consumer, offset):
        async def update(_active, _context):
            return OffsetSpecification(OffsetType.OFFSET, offset)

        properties = {"single-active-consumer": "true", "name": "group"}
        return await subscribe(name, consumer, properties=properties, consumer_update_listener=update)

    producer = await create(name)
    active = Consumer(**settings(0))
    first = await join(active, 0)
    await send(producer, name, [b"0"])
    equal([b"0"], await take(first, 1))  # Until then, a member on another node could still become the oldest.
    second = await join(None, 7)
    await send(producer, name, numbers(1, 10))
    equal(numbers(1, 10), await take(first, 9))
    equal(0, second.qsize())
    await active.close()
    equal(numbers(7, 10), await take(second, 3))


async def super_stream(name):
    async def key(message):
        return message.body.decode()

    producer = SuperStreamProducer(
        **settings(1),
        super_stream=name,
        super_stream_creation_option=SuperStreamCreationOption(n_partitions=3),
        routing_extractor=key,
        routing=RouteType.Hash,
    )
    await producer.start()
    for body in numbers(10, 100):
        await producer.send(AMQPMessage(body=body))
    consumer = SuperStreamConsumer(**settings(2), super_stream=name)
    await consumer.start()
    received = asyncio.Queue()
    await consumer.subscribe(
        lambda message, context: received.put((message.body, context.stream)), decoder=amqp_decoder, offset_specification=FIRST
    )
    bodies, partitions = zip(*await take(received, 90), strict=True)
    equal(numbers(10, 100), sorted(bodies))
    equal({f"{name}-{n}" for n in range(3)}, set(partitions))


async def recovery(name):
    producer = await create(name)
    consumer = Consumer(**settings(2, username=VHOST, recovery_strategy=BackOffRecoveryStrategy(jitter=1)))
    messages = await subscribe(name, consumer)
    await send(producer, name, [b"before"])
    equal([b"before"], await take(messages, 1))
    await asyncio.to_thread(close_connections, 1)
    await send(producer, name, [b"after"])
    # The client subscribes again at the last offset that it has dispatched, so it may repeat that message.
    while (body := await take(messages, 1)) != [b"after"]:
        equal([b"before"], body)


async def tls(name):
    secure = {"port": 5551, "ssl_context": ssl.create_default_context(cafile=CA_FILE)}
    await send(await create(name, **secure), name, numbers(0, 10))
    equal(numbers(0, 10), await take(await subscribe(name, Consumer(**settings(2, **secure))), 10))


run(
    [management, raw_bytes, deduplication, sub_entries, offset_tracking, filtering, single_active, super_stream, recovery, tls],
    lambda scenario, name: asyncio.new_event_loop().run_until_complete(scenario(name)),
)
