"""Scenarios for RabbitMQ's AMQP 1.0 client. Most declare on node 0, publish on node 1 and consume on node 2."""

import time
from datetime import timedelta

from rabbitmq_amqp_python_client import (
    AddressHelper,
    AmqpMessageRejectedException,
    AMQPMessagingHandler,
    ClassicQueueSpecification,
    ConnectionClosed,
    ConsumerOptions,
    ConsumerSettleStrategy,
    Environment,
    ExchangeSpecification,
    ExchangeToQueueBindingSpecification,
    Message,
    MessageProperties,
    OAuth2Options,
    OffsetSpecification,
    PosixSslConfigurationContext,
    QuorumConsumerOptions,
    QuorumQueueSpecification,
    RecoveryConfiguration,
    StreamConsumerOptions,
    StreamFilterOptions,
    StreamSpecification,
    ValidationCodeException,
    symbol,
)
from rabbitmq_amqp_python_client.qpid.proton.utils import SendException
from scenarios import (
    CA_FILE,
    TOKEN_SECONDS,
    VHOST,
    close_connections,
    equal,
    fetch_token,
    host,
    numbers,
    run,
)

address = AddressHelper.queue_address


class Stop(Exception):
    """Ends Consumer.run, which otherwise blocks forever."""


class Collector(AMQPMessagingHandler):
    """Collects a number of messages, and settles each with settle(delivery_context, event)."""

    def __init__(self, count, settle=lambda context, event: context.accept(event)):
        super().__init__()
        self.count, self.settle, self.messages, self.running = count, settle, [], False

    def on_amqp_message(self, event):
        self.messages.append(event.message)
        self.settle(self.delivery_context, event)
        if self.running and len(self.messages) >= self.count:
            raise Stop


def connect(node, credentials="guest:guest@", scheme="amqp", port=5672, **options):
    connection = Environment(uri=f"{scheme}://{credentials}{host(node)}:{port}/{VHOST}", **options).connection()
    connection.dial()
    return connection


def declare(queue):
    connect(0).management().declare_queue(queue)


def publish(publisher, bodies):
    for body in bodies:
        publisher.publish(Message(body=body))


def wait(consumer):
    """Runs a consumer until its Collector is full, and returns the messages."""
    collector = consumer.handler
    collector.running = True
    try:
        if len(collector.messages) < collector.count:
            consumer.run()
    except Stop:
        pass
    collector.running = False
    return collector.messages[: collector.count]


def bodies(messages):
    return [bytes(message.body) for message in messages]


def consume(queue, count, options=None, connection=None):
    return wait((connection or connect(2)).consumer(address(queue), Collector(count), options))


def fails(error_type, action):
    try:
        action()
    except error_type:
        return
    raise AssertionError(f"got no exception, want {error_type.__name__}")


def management(name):
    connection = connect(0)
    manager = connection.management()
    manager.declare_exchange(ExchangeSpecification(name))
    manager.declare_queue(QuorumQueueSpecification(name, max_len=100))
    fails(ValidationCodeException, lambda: manager.declare_queue(ClassicQueueSpecification(name)))
    binding = manager.bind(ExchangeToQueueBindingSpecification(name, name, "a b"))
    publisher = connection.publisher(AddressHelper.exchange_address(name, "a b"))
    publish(publisher, numbers(0, 3))
    manager.unbind(binding)
    fails(SendException, lambda: publish(publisher, [b"unroutable"]))
    while manager.queue_info(name).message_count != 3:
        time.sleep(0.1)
    equal(3, manager.purge_queue(name))
    publisher.close()
    manager.delete_queue(name)
    manager.delete_exchange(name)
    fails(ValidationCodeException, lambda: manager.queue_info(name))


def order(name):
    declare(QuorumQueueSpecification(name))
    publish(connect(1).publisher(address(name)), numbers(0, 300))
    equal(numbers(0, 300), bodies(consume(name, 300)))


def overflow(name):
    declare(ClassicQueueSpecification(name, max_len=1, overflow_behaviour="reject-publish"))
    publisher = connect(1).publisher(address(name))
    publish(publisher, [b"accepted"])
    fails(AmqpMessageRejectedException, lambda: publish(publisher, [b"rejected"]))


def dead_letter(name):
    def settle(context, event):
        if "x-opt-step" in event.message.annotations:
            context.discard_with_annotations(event, {symbol("x-opt-cause"): "invalid"})
        else:
            context.requeue_with_annotations(event, {symbol("x-opt-step"): "retry"})

    dead = name + "-dead"
    connection = connect(2)
    declare(QuorumQueueSpecification(dead))
    connection.management().bind(ExchangeToQueueBindingSpecification("amq.direct", dead, name))
    declare(QuorumQueueSpecification(name, dead_letter_exchange="amq.direct"))
    publish(connect(1).publisher(address(name)), [b"body"])
    connection.consumer(address(name), Collector(1000, settle))
    got = consume(dead, 1, connection=connection)[0].annotations
    equal(["retry", "invalid", "rejected"], [got["x-opt-step"], got["x-opt-cause"], got["x-first-death-reason"]])


def rpc(name):
    declare(QuorumQueueSpecification(name))
    requester = connect(1)
    collector = Collector(1, lambda context, event: None)  # Replies arrive settled.
    replies = requester.consumer(None, collector, ConsumerOptions(ConsumerSettleStrategy.DirectReplyTo))
    requester.publisher(address(name)).publish(Message(body=b"ping", reply_to=replies.address, correlation_id="id"))
    request = consume(name, 1)[0]
    connect(2).publisher(request.reply_to).publish(Message(body=b"pong", correlation_id=request.correlation_id))
    reply = wait(replies)[0]
    equal((b"pong", "id"), (bytes(reply.body), reply.correlation_id))


def filters(name):
    declare(StreamSpecification(name))
    publisher = connect(1).publisher(address(name))
    for n, body in enumerate(numbers(0, 6)):
        parity = ["even", "odd"][n % 2]
        annotations = {"x-stream-filter-value": parity}
        publisher.publish(Message(body=body, subject=parity, application_properties={"n": n}, annotations=annotations))
    equal([b"4", b"5"], bodies(consume(name, 2, StreamConsumerOptions(4))))
    for want, options in [
        (b"1 3 5", StreamFilterOptions(values=["odd"])),
        (b"0 2 4", StreamFilterOptions(message_properties=MessageProperties(subject="even"))),
        (b"3", StreamFilterOptions(application_properties={"n": 3})),
        (b"3 5", StreamFilterOptions(sql="properties.subject = 'odd' AND n > 1")),
    ]:
        equal(want.split(), bodies(consume(name, len(want.split()), StreamConsumerOptions(OffsetSpecification.first, options))))


def single_active(name):
    declare(QuorumQueueSpecification(name, single_active_consumer=True))
    publisher = connect(1).publisher(address(name))
    publish(publisher, [b"first"])
    first = connect(0).consumer(address(name), Collector(1))
    equal([b"first"], bodies(wait(first)))
    states = []
    second = connect(2).consumer(address(name), Collector(1), QuorumConsumerOptions(sac_state_handler=states.append))
    first.close()
    publish(publisher, [b"second"])
    equal([b"second"], bodies(wait(second)))
    equal([True], states[-1:])


def recovery(name):
    declare(QuorumQueueSpecification(name))
    configuration = RecoveryConfiguration(back_off_reconnect_interval=timedelta(seconds=1))
    publisher = connect(1, VHOST + ":guest@", recovery_configuration=configuration).publisher(address(name))
    close_connections(1)
    fails(ConnectionClosed, lambda: publish(publisher, [b"lost"]))
    publish(publisher, [b"after"])
    equal([b"after"], bodies(consume(name, 1)))


def tls(name):
    declare(QuorumQueueSpecification(name))
    connection = connect(1, scheme="amqps", port=5671, ssl_context=PosixSslConfigurationContext(CA_FILE))
    publish(connection.publisher(address(name)), [b"body"])
    equal([b"body"], bodies(consume(name, 1, connection=connection)))


def token_renewal(name):
    declare(QuorumQueueSpecification(name))
    connection = connect(1, "", oauth2_options=OAuth2Options(fetch_token()), recovery_configuration=RecoveryConfiguration(False))
    publisher = connection.publisher(address(name))
    for _ in range(TOKEN_SECONDS):
        time.sleep(1)
        connection.refresh_token(fetch_token())
    publish(publisher, [b"body"])
    equal([b"body"], bodies(consume(name, 1)))


run(
    [management, order, overflow, dead_letter, rpc, filters, single_active, recovery, tls, token_renewal],
    lambda scenario, name: scenario(name),
)
