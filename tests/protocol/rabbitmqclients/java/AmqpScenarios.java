import static com.rabbitmq.client.amqp.ConsumerBuilder.StreamOffsetSpecification.FIRST;
import static com.rabbitmq.client.amqp.Management.QueueType.CLASSIC;
import static com.rabbitmq.client.amqp.Management.QueueType.QUORUM;
import static com.rabbitmq.client.amqp.Management.QueueType.STREAM;
import static com.rabbitmq.client.amqp.Publisher.Status.ACCEPTED;
import static com.rabbitmq.client.amqp.Publisher.Status.REJECTED;
import static com.rabbitmq.client.amqp.Publisher.Status.RELEASED;
import static java.util.Map.entry;

import com.rabbitmq.client.amqp.AmqpException;
import com.rabbitmq.client.amqp.BackOffDelayPolicy;
import com.rabbitmq.client.amqp.Connection;
import com.rabbitmq.client.amqp.ConnectionBuilder;
import com.rabbitmq.client.amqp.ConnectionSettings;
import com.rabbitmq.client.amqp.Consumer;
import com.rabbitmq.client.amqp.ConsumerBuilder;
import com.rabbitmq.client.amqp.Environment;
import com.rabbitmq.client.amqp.Management;
import com.rabbitmq.client.amqp.Message;
import com.rabbitmq.client.amqp.Publisher;
import com.rabbitmq.client.amqp.Requester;
import com.rabbitmq.client.amqp.Resource;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.IntStream;

/** Scenarios for RabbitMQ's AMQP 1.0 client. Most declare on node 0, publish on node 1 and consume on node 2. */
final class AmqpScenarios extends Scenarios {
    private static final Environment ENVIRONMENT = new AmqpEnvironmentBuilder().build();

    private record Delivery(Consumer.Context context, Message message) {}

    public static void main(String[] args) throws Exception {
        run(Map.ofEntries(
                entry("queues", AmqpScenarios::queues),
                entry("bindings", AmqpScenarios::bindings),
                entry("outcomes", AmqpScenarios::outcomes),
                entry("properties", AmqpScenarios::properties),
                entry("classic-order", name -> order(name, CLASSIC)),
                entry("quorum-order", name -> order(name, QUORUM)),
                entry("dead-letter", AmqpScenarios::deadLetter),
                entry("priorities", AmqpScenarios::priorities),
                entry("delayed-retry", AmqpScenarios::delayedRetry),
                entry("pause", AmqpScenarios::pause),
                entry("rpc", AmqpScenarios::rpc),
                entry("filters", AmqpScenarios::filters),
                entry("single-active", AmqpScenarios::singleActive),
                entry("affinity", AmqpScenarios::affinity),
                entry("deleted-queue", AmqpScenarios::deletedQueue),
                entry("recovery", AmqpScenarios::recovery),
                entry("refusal", AmqpScenarios::refusal),
                entry("tls", AmqpScenarios::tls),
                entry("token-renewal", AmqpScenarios::tokenRenewal)));
    }

    private static ConnectionBuilder builder(int node) {
        return ENVIRONMENT.connectionBuilder().host(host(node)).virtualHost(VHOST).username("guest").password("guest");
    }

    private static Connection connect(int node) {
        return builder(node).build();
    }

    private static Management.QueueSpecification queue(String name) {
        return connect(0).management().queue(name);
    }

    private static Publisher publisher(String queue) {
        return connect(1).publisherBuilder().queue(queue).build();
    }

    private static ConsumerBuilder consumer(String queue) {
        return connect(2).consumerBuilder().queue(queue);
    }

    private static Publisher.Status publish(Publisher publisher, Message message) throws Exception {
        BlockingQueue<Publisher.Status> outcomes = new LinkedBlockingQueue<>();
        publisher.publish(message, context -> outcomes.add(context.status()));
        return take(outcomes);
    }

    /** Publishes without waiting, and then checks that all messages were accepted. */
    private static void publishAll(Publisher publisher, List<String> bodies) throws Exception {
        BlockingQueue<Publisher.Status> outcomes = new LinkedBlockingQueue<>();
        for (String body : bodies) {
            publisher.publish(publisher.message(bytes(body)), context -> outcomes.add(context.status()));
        }
        equal(Collections.nCopies(bodies.size(), ACCEPTED), take(outcomes, bodies.size()));
    }

    private static Consumer.MessageHandler acceptInto(BlockingQueue<String> bodies) {
        return (context, message) -> {
            context.accept();
            bodies.add(text(message.body()));
        };
    }

    private static BlockingQueue<String> bodies(ConsumerBuilder consumer) {
        BlockingQueue<String> bodies = new LinkedBlockingQueue<>();
        consumer.messageHandler(acceptInto(bodies)).build();
        return bodies;
    }

    private static BlockingQueue<Delivery> deliveries(String queue) {
        BlockingQueue<Delivery> deliveries = new LinkedBlockingQueue<>();
        consumer(queue).messageHandler((context, message) -> deliveries.add(new Delivery(context, message))).build();
        return deliveries;
    }

    private static void roundTrip(Connection connection, String queue) throws Exception {
        connection.management().queue(queue).type(QUORUM).declare();
        publishAll(connection.publisherBuilder().queue(queue).build(), numbers(0, 10));
        equal(numbers(0, 10), take(bodies(connection.consumerBuilder().queue(queue)), 10));
    }

    private static void queues(String name) throws Exception {
        Management management = connect(0).management();
        for (Management.QueueType type : List.of(CLASSIC, QUORUM, STREAM)) {
            String queue = name + " / " + type + " + \u00e9";
            Management.QueueInfo info = management.queue(queue).type(type).declare();
            equal(queue, info.name());
            equal(type, info.type());
            eventually(type == CLASSIC ? 1 : nodes(), () -> management.queueInfo(queue).members().size());
            management.queue(queue).type(type).declare();
            fails(AmqpException.class, () -> management.queue(queue).type(type == QUORUM ? CLASSIC : QUORUM).declare());
            publishAll(publisher(queue), numbers(0, 3));
            if (type != STREAM) {
                eventually(3L, () -> management.queueInfo(queue).messageCount());
                equal(3L, management.queuePurge(queue).messageCount());
            }
            management.queueDelete(queue);
            fails(AmqpException.AmqpEntityDoesNotExistException.class, () -> management.queueInfo(queue));
        }
        Management.QueueInfo exclusive = management.queue().exclusive(true).declare();
        check(exclusive.exclusive(), "the queue is not exclusive");
        fails(AmqpException.class, () -> bodies(consumer(exclusive.name())));
    }

    private static void bindings(String name) throws Exception {
        Connection connection = connect(0);
        Management management = connection.management();
        String headers = name + "-headers";
        management.exchange(name).type(Management.ExchangeType.TOPIC).declare();
        management.exchange(headers).type(Management.ExchangeType.HEADERS).declare();
        management.queue(name).declare();
        management.binding().sourceExchange(name).destinationExchange(headers).key("eu.#").bind();
        for (String color : List.of("red", "blue")) {
            management.binding().sourceExchange(headers).destinationQueue(name).argument("color", color).bind();
        }
        Publisher publisher = connection.publisherBuilder().exchange(name).key("eu.a b/c").build();
        equal(ACCEPTED, publish(publisher, publisher.message(bytes("1")).property("color", "red")));
        management.unbind().sourceExchange(headers).destinationQueue(name).argument("color", "red").unbind();
        equal(RELEASED, publish(publisher, publisher.message(bytes("2")).property("color", "red")));
        equal(ACCEPTED, publish(publisher, publisher.message(bytes("3")).property("color", "blue")));
        equal(List.of("1", "3"), take(bodies(consumer(name)), 2));
        management.exchangeDelete(name);
        fails(AmqpException.AmqpEntityDoesNotExistException.class, connection.publisherBuilder().exchange(name)::build);
    }

    private static void outcomes(String name) throws Exception {
        queue(name).maxLength(1).overflowStrategy(Management.OverflowStrategy.REJECT_PUBLISH).declare();
        Publisher publisher = connect(1).publisherBuilder().build();
        equal(ACCEPTED, publish(publisher, publisher.message(bytes("1")).toAddress().queue(name).message()));
        equal(REJECTED, publish(publisher, publisher.message(bytes("2")).toAddress().queue(name).message()));
        equal(RELEASED, publish(publisher, publisher.message(bytes("3")).toAddress().exchange("amq.direct").message()));
    }

    private static void properties(String name) throws Exception {
        queue(name).type(QUORUM).declare();
        byte[] body = new byte[1_000_000]; // several frames
        new Random(1).nextBytes(body);
        UUID id = UUID.randomUUID();
        Publisher publisher = publisher(name);
        Message sent = publisher.message(body).messageId(id).correlationId(7L).userId(bytes("guest")).subject("subject")
                .contentType("image/png").creationTime(1_700_000_000_123L).groupId("group")
                .property("short", (short) -2).property("uuid", id).annotation("x-note", "note");
        equal(ACCEPTED, publish(publisher, sent));
        Message got = take(deliveries(name)).message();
        equal(body, got.body());
        equal(List.of(id, 7L, "guest", "subject", "image/png", 1_700_000_000_123L, "group"),
                List.of(got.messageIdAsUuid(), got.correlationIdAsLong(), text(got.userId()), got.subject(),
                        got.contentType(), got.creationTime(), got.groupId()));
        equal(List.of((short) -2, id), List.of(got.property("short"), got.property("uuid")));
        equal(List.of("note", name), List.of(got.annotation("x-note"), got.annotation("x-routing-key")));
        check(got.durable() && got.firstAcquirer(), "the header lacks durable or first-acquirer");
    }

    /** Sends more messages than the link credit and the session window allow at once. */
    private static void order(String name, Management.QueueType type) throws Exception {
        queue(name).type(type).declare();
        BlockingQueue<String> bodies = bodies(consumer(name));
        publishAll(publisher(name), numbers(0, 1000));
        equal(numbers(0, 1000), take(bodies, 1000));
    }

    private static void deadLetter(String name) throws Exception {
        String dead = name + "-dead";
        queue(dead).declare();
        queue(name).type(QUORUM).deadLetterExchange("").deadLetterRoutingKey(dead).declare();
        publishAll(publisher(name), List.of("body"));
        BlockingQueue<Delivery> deliveries = deliveries(name);
        take(deliveries).context().requeue();
        Delivery released = take(deliveries);
        equal(List.of(0L, false), List.of(released.message().deliveryCount(), released.message().firstAcquirer()));
        released.context().requeue(Map.of("x-opt-step", "retry"), true);
        Delivery failed = take(deliveries);
        equal(List.of(1L, "retry"), List.of(failed.message().deliveryCount(), failed.message().annotation("x-opt-step")));
        failed.context().discard(Map.of("x-opt-cause", "invalid"));
        Message letter = take(deliveries(dead)).message();
        equal(List.of("body", "retry", "invalid", "rejected", name),
                List.of(text(letter.body()), letter.annotation("x-opt-step"), letter.annotation("x-opt-cause"),
                        letter.annotation("x-first-death-reason"), letter.annotation("x-first-death-queue")));
    }

    private static void priorities(String name) throws Exception {
        queue(name).type(QUORUM).declare();
        Publisher publisher = publisher(name);
        for (byte priority : new byte[] {1, 20, 4, 31, 9}) {
            equal(ACCEPTED, publish(publisher, publisher.message(bytes("" + priority)).priority(priority)));
        }
        equal(List.of("31", "20", "9", "4", "1"), take(bodies(consumer(name)), 5));
    }

    private static void delayedRetry(String name) throws Exception {
        queue(name).quorum().delayedRetryType(Management.DelayedRetryType.ALL).delayedRetryMin(Duration.ofHours(1))
                .queue().declare();
        Publisher publisher = publisher(name);
        publishAll(publisher, List.of("in an hour", "soon"));
        BlockingQueue<Delivery> deliveries = deliveries(name);
        take(deliveries).context().requeue();
        long due = System.currentTimeMillis() + 500;
        take(deliveries).context().delayedRetry(Duration.ofMillis(500));
        equal("soon", text(take(deliveries).message().body()));
        check(System.currentTimeMillis() >= due, "the message was redelivered before its time");
    }

    private static void pause(String name) throws Exception {
        Management management = connect(0).management();
        management.queue(name).type(QUORUM).declare();
        BlockingQueue<String> bodies = new LinkedBlockingQueue<>();
        Consumer consumer = consumer(name).messageHandler(acceptInto(bodies)).build();
        Publisher publisher = publisher(name);
        publishAll(publisher, List.of("first"));
        equal("first", take(bodies));
        consumer.pause();
        publishAll(publisher, numbers(0, 10));
        eventually(10L, () -> management.queueInfo(name).messageCount());
        equal(0, bodies.size());
        consumer.unpause();
        equal(numbers(0, 10), take(bodies, 10));
    }

    private static void rpc(String name) throws Exception {
        queue(name).declare();
        connect(2).responderBuilder().requestQueue(name)
                .handler((context, request) -> context.message(bytes(request.replyTo() + " " + text(request.body()))))
                .build();
        Requester requester = connect(1).requesterBuilder().requestTimeout(Duration.ofMillis(TIMEOUT_MS))
                .requestAddress().queue(name).requester().build();
        for (String body : numbers(0, 10)) {
            String reply = text(requester.publish(requester.message(bytes(body))).get().body());
            check(reply.startsWith("/queues/amq.rabbitmq.reply-to.") && reply.endsWith(" " + body), "wrong reply " + reply);
        }
    }

    private static void filters(String name) throws Exception {
        queue(name).type(STREAM).declare();
        Publisher publisher = publisher(name);
        for (int i = 0; i < 10; i++) {
            String parity = i % 2 == 0 ? "even" : "odd";
            Message message = publisher.message(bytes("" + i)).subject("order." + parity).property("n", i);
            equal(ACCEPTED, publish(publisher, message.annotation("x-stream-filter-value", parity)));
        }
        List<String> odd = List.of("1", "3", "5", "7", "9");
        equal(numbers(7, 10), take(bodies(consumer(name).stream().offset(7).builder()), 3));
        equal(odd, take(bodies(fromFirst(name).filterValues("odd").builder()), 5));
        equal(odd, take(bodies(fromFirst(name).filter().subject("&s:.odd").stream().builder()), 5));
        equal("4", take(bodies(fromFirst(name).filter().property("n", 4).stream().builder())));
        String sql = "p.subject LIKE '%.even' AND n * 2 > 9";
        equal(List.of("6", "8"), take(bodies(fromFirst(name).filter().sql(sql).stream().builder()), 2));
        fails(AmqpException.class, () -> bodies(fromFirst(name).filter().sql("n >").stream().builder()));
    }

    private static ConsumerBuilder.StreamOptions fromFirst(String stream) {
        return consumer(stream).stream().offset(FIRST);
    }

    private static void singleActive(String name) throws Exception {
        Management management = connect(0).management();
        management.queue(name).type(QUORUM).singleActiveConsumer(true).declare();
        BlockingQueue<String> first = new LinkedBlockingQueue<>();
        Consumer active = connect(0).consumerBuilder().queue(name).messageHandler(acceptInto(first)).build();
        eventually(1, () -> management.queueInfo(name).consumerCount());
        BlockingQueue<String> second = bodies(consumer(name));
        Publisher publisher = publisher(name);
        publishAll(publisher, numbers(0, 10));
        equal(numbers(0, 10), take(first, 10));
        eventually(0L, active::unsettledMessageCount);
        active.close();
        eventually(1, () -> management.queueInfo(name).consumerCount());
        publishAll(publisher, numbers(10, 20));
        equal(numbers(10, 20), take(second, 10));
    }

    /** The client finds the leader by comparing the server property "node" with the queue's leader. */
    private static void affinity(String name) throws Exception {
        String leader = connect(nodes() - 1).management().queue(name).type(QUORUM).declare().leader();
        String[] uris = IntStream.range(0, nodes())
                .mapToObj(node -> "amqp://guest:guest@" + host(node) + ":5672/" + VHOST).toArray(String[]::new);
        int[] attempts = {0};
        Connection connection = ENVIRONMENT.connectionBuilder().uris(uris)
                .addressSelector(addresses -> addresses.get(attempts[0]++ % addresses.size()))
                .affinity().queue(name).operation(ConnectionSettings.Affinity.Operation.PUBLISH).connection().build();
        equal(leader, connection.connectionInfo().brokerNode());
    }

    private static void deletedQueue(String name) throws Exception {
        Management management = connect(0).management();
        management.queue(name).type(QUORUM).declare();
        BlockingQueue<Resource.State> states = new LinkedBlockingQueue<>();
        BlockingQueue<String> bodies = bodies(consumer(name).listeners(context -> states.add(context.currentState())));
        publishAll(publisher(name), List.of("body"));
        equal("body", take(bodies));
        management.queueDelete(name);
        eventually(true, () -> states.contains(Resource.State.CLOSED));
    }

    /** The client declares its exclusive queue and its binding again, and reattaches its links. */
    private static void recovery(String name) throws Exception {
        BlockingQueue<Resource.State> states = new LinkedBlockingQueue<>();
        Connection connection = builder(1).username(VHOST).listeners(context -> states.add(context.currentState()))
                .recovery().backOffDelayPolicy(BackOffDelayPolicy.fixed(Duration.ofSeconds(1))).connectionBuilder().build();
        connection.management().queue(name).exclusive(true).declare();
        connection.management().binding().sourceExchange("amq.topic").destinationQueue(name).key(name).bind();
        Publisher publisher = connection.publisherBuilder().exchange("amq.topic").key(name).build();
        BlockingQueue<String> bodies = bodies(connection.consumerBuilder().queue(name));
        publishAll(publisher, List.of("before"));
        equal("before", take(bodies));
        closeConnections(1);
        eventually(2L, () -> states.stream().filter(Resource.State.OPEN::equals).count());
        publishAll(publisher, List.of("after"));
        equal("after", take(bodies));
    }

    /** The client's recovery continues only after this type of exception. */
    private static void refusal(String name) throws Exception {
        fails(AmqpException.AmqpConnectionException.class, () -> builder(0).virtualHost("missing").build());
    }

    private static void tls(String name) throws Exception {
        roundTrip(builder(1).port(5671).tls().sslContext(sslContext()).connection().build(), name);
    }

    private static void tokenRenewal(String name) throws Exception {
        Connection connection = ENVIRONMENT.connectionBuilder().host(host(1)).virtualHost(VHOST)
                .recovery().activated(false).connectionBuilder()
                .oauth2().tokenEndpointUri(TOKEN_URL).clientId("app").clientSecret(CLIENT_SECRET).connection().build();
        roundTrip(connection, name + "-before");
        outliveToken();
        roundTrip(connection, name + "-after");
    }
}
