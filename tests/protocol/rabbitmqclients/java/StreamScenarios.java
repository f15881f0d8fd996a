import static java.util.Map.entry;

import com.rabbitmq.stream.BackOffDelayPolicy;
import com.rabbitmq.stream.ByteCapacity;
import com.rabbitmq.stream.ConfirmationStatus;
import com.rabbitmq.stream.Constants;
import com.rabbitmq.stream.Consumer;
import com.rabbitmq.stream.ConsumerBuilder;
import com.rabbitmq.stream.Environment;
import com.rabbitmq.stream.EnvironmentBuilder;
import com.rabbitmq.stream.Message;
import com.rabbitmq.stream.MessageBuilder;
import com.rabbitmq.stream.MessageHandler;
import com.rabbitmq.stream.NoOffsetException;
import com.rabbitmq.stream.OffsetSpecification;
import com.rabbitmq.stream.Producer;
import com.rabbitmq.stream.ProducerBuilder;
import com.rabbitmq.stream.Resource;
import com.rabbitmq.stream.StreamException;
import com.rabbitmq.stream.compression.Compression;
import io.netty.handler.ssl.SslContextBuilder;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.BiConsumer;

/** Scenarios for RabbitMQ's stream client. It connects to the nodes that the stream's metadata advertises. */
final class StreamScenarios extends Scenarios {
    private static final Duration TIMEOUT = Duration.ofMillis(TIMEOUT_MS);
    private static final Environment ENVIRONMENT = builder(0).build();

    public static void main(String[] args) throws Exception {
        run(Map.ofEntries(
                entry("management", StreamScenarios::management),
                entry("offsets", StreamScenarios::offsets),
                entry("properties", StreamScenarios::properties),
                entry("deduplication", StreamScenarios::deduplication),
                entry("sub-entries", name -> subEntries(name, Compression.NONE)),
                entry("gzip", name -> subEntries(name, Compression.GZIP)),
                entry("snappy", name -> subEntries(name, Compression.SNAPPY)),
                entry("lz4", name -> subEntries(name, Compression.LZ4)),
                entry("zstd", name -> subEntries(name, Compression.ZSTD)),
                entry("offset-tracking", StreamScenarios::offsetTracking),
                entry("filter", StreamScenarios::filter),
                entry("single-active", StreamScenarios::singleActive),
                entry("super-stream-keys", StreamScenarios::superStreamKeys),
                entry("super-stream-group", StreamScenarios::superStreamGroup),
                entry("deleted-stream", StreamScenarios::deletedStream),
                entry("recovery", StreamScenarios::recovery),
                entry("tls", StreamScenarios::tls),
                entry("token-renewal", StreamScenarios::tokenRenewal)));
    }

    private static EnvironmentBuilder builder(int node) {
        return Environment.builder().host(host(node)).virtualHost(VHOST).rpcTimeout(TIMEOUT);
    }

    /** Creates a stream and returns a builder for its producers. */
    private static ProducerBuilder create(Environment environment, String stream) {
        environment.streamCreator().stream(stream).create();
        return environment.producerBuilder().stream(stream).confirmTimeout(TIMEOUT);
    }

    private static ConsumerBuilder consumer(Environment environment, String stream) {
        return environment.consumerBuilder().stream(stream).offset(OffsetSpecification.first());
    }

    private static String body(Message message) {
        return text(message.getBodyAsBinary());
    }

    private static void send(Producer producer, List<String> bodies) throws Exception {
        send(producer, bodies, (message, body) -> {});
    }

    /** Sends without waiting, and then checks that all messages were confirmed. */
    private static void send(Producer producer, List<String> bodies, BiConsumer<MessageBuilder, String> customize)
            throws Exception {
        BlockingQueue<ConfirmationStatus> statuses = new LinkedBlockingQueue<>();
        for (String body : bodies) {
            MessageBuilder message = producer.messageBuilder().addData(bytes(body));
            customize.accept(message, body);
            producer.send(message.build(), statuses::add);
        }
        for (ConfirmationStatus status : take(statuses, bodies.size())) {
            equal(Constants.RESPONSE_CODE_OK, status.getCode());
        }
    }

    private static MessageHandler into(BlockingQueue<String> bodies) {
        return (context, message) -> bodies.add(body(message));
    }

    private static BlockingQueue<String> bodies(ConsumerBuilder consumer) {
        BlockingQueue<String> bodies = new LinkedBlockingQueue<>();
        consumer.messageHandler(into(bodies)).build();
        return bodies;
    }

    private static BlockingQueue<String> bodiesFrom(String stream, OffsetSpecification offset) {
        return bodies(consumer(ENVIRONMENT, stream).offset(offset));
    }

    private static void management(String name) throws Exception {
        equal(false, ENVIRONMENT.streamExists(name));
        for (int i = 0; i < 2; i++) {
            ENVIRONMENT.streamCreator().stream(name).maxAge(Duration.ofDays(1)).maxLengthBytes(ByteCapacity.GB(1))
                    .maxSegmentSizeBytes(ByteCapacity.MB(10)).filterSize(32).create();
        }
        equal(true, ENVIRONMENT.streamExists(name));
        fails(StreamException.class, () -> create(ENVIRONMENT, name));
        fails(NoOffsetException.class, () -> ENVIRONMENT.queryStreamStats(name).firstOffset());
        send(ENVIRONMENT.producerBuilder().stream(name).build(), numbers(0, 10));
        equal(0L, ENVIRONMENT.queryStreamStats(name).firstOffset());
        eventually(9L, () -> ENVIRONMENT.queryStreamStats(name).committedOffset());
        ENVIRONMENT.deleteStream(name);
        equal(false, ENVIRONMENT.streamExists(name));
    }

    private static void offsets(String name) throws Exception {
        Producer producer = create(ENVIRONMENT, name).build();
        send(producer, numbers(0, 5000));
        send(producer, List.of("last"));
        equal(numbers(0, 5000), take(bodiesFrom(name, OffsetSpecification.first()), 5000));
        equal(numbers(4321, 5000), take(bodiesFrom(name, OffsetSpecification.offset(4321)), 679));
        equal("0", take(bodiesFrom(name, OffsetSpecification.timestamp(System.currentTimeMillis() - 3_600_000))));
        equal("last", take(bodiesFrom(name, OffsetSpecification.last())));
        BlockingQueue<String> next = bodiesFrom(name, OffsetSpecification.next());
        send(producer, List.of("next"));
        equal("next", take(next));
    }

    private static void properties(String name) throws Exception {
        String large = "x".repeat(900_000);
        send(create(ENVIRONMENT, name).build(), List.of(large), (message, body) -> message
                .properties().messageId("id").subject("subject").messageBuilder()
                .applicationProperties().entry("n", 7).messageBuilder()
                .messageAnnotations().entry("x-note", "note"));
        BlockingQueue<Message> messages = new LinkedBlockingQueue<>();
        consumer(ENVIRONMENT, name).messageHandler((context, message) -> messages.add(message)).build();
        Message got = take(messages);
        check(large.equals(body(got)), "the body changed");
        equal(List.of("id", "subject"), List.of(got.getProperties().getMessageId(), got.getProperties().getSubject()));
        equal(Map.of("n", 7), got.getApplicationProperties());
        equal(Map.of("x-note", "note"), got.getMessageAnnotations());
    }

    private static void deduplication(String name) throws Exception {
        BiConsumer<MessageBuilder, String> withId = (message, body) -> message.publishingId(Long.parseLong(body) * 2);
        Producer first = create(ENVIRONMENT, name).name("orders").build();
        send(first, numbers(0, 100), withId);
        first.close();
        Producer second = builder(1).build().producerBuilder().stream(name).name("orders").build();
        equal(198L, second.getLastPublishingId());
        send(second, numbers(50, 150), withId);
        equal(numbers(0, 150), take(bodiesFrom(name, OffsetSpecification.first()), 150));
    }

    private static void subEntries(String name, Compression compression) throws Exception {
        send(create(ENVIRONMENT, name).subEntrySize(20).compression(compression).build(), numbers(0, 500));
        equal(numbers(0, 500), take(bodiesFrom(name, OffsetSpecification.first()), 500));
        equal(numbers(333, 500), take(bodiesFrom(name, OffsetSpecification.offset(333)), 167));
    }

    private static void offsetTracking(String name) throws Exception {
        send(create(ENVIRONMENT, name).build(), numbers(0, 100));
        Consumer first = consumer(ENVIRONMENT, name).name("billing")
                .manualTrackingStrategy().checkInterval(Duration.ZERO).builder().messageHandler((context, message) -> {}).build();
        fails(NoOffsetException.class, first::storedOffset);
        first.store(41);
        eventually(41L, () -> storedOffset(first));
        equal(numbers(42, 100), take(bodies(consumer(builder(2).build(), name).name("billing")), 58));
    }

    private static long storedOffset(Consumer consumer) {
        try {
            return consumer.storedOffset();
        } catch (NoOffsetException none) {
            return -1;
        }
    }

    /** The consumers accept everything that arrives, so the broker must do the filtering. */
    private static void filter(String name) throws Exception {
        Producer producer = create(ENVIRONMENT, name).filterValue(m -> body(m).equals("none") ? null : body(m)).build();
        for (String body : List.of("red", "blue", "none", "green", "red")) {
            send(producer, List.of(body));
        }
        ConsumerBuilder colors = consumer(ENVIRONMENT, name).filter().values("red", "green").postFilter(m -> true).builder();
        equal(List.of("red", "green", "red"), take(bodies(colors), 3));
        ConsumerBuilder unfiltered =
                consumer(ENVIRONMENT, name).filter().values("blue").matchUnfiltered().postFilter(m -> true).builder();
        equal(List.of("blue", "none"), take(bodies(unfiltered), 2));
    }

    /** The second consumer continues at the offset that the first one stored. */
    private static void singleActive(String name) throws Exception {
        Producer producer = create(ENVIRONMENT, name).build();
        BlockingQueue<String> first = new LinkedBlockingQueue<>();
        // In RabbitMQ, a stored offset occupies an offset itself, so the client must not store one while it is idle.
        Consumer active = consumer(ENVIRONMENT, name).name("group").singleActiveConsumer()
                .autoTrackingStrategy().messageCountBeforeStorage(10).flushInterval(Duration.ofHours(1)).builder()
                .messageHandler(into(first)).build();
        send(producer, List.of("0"));
        equal("0", take(first)); // Until then, a member on another node could still become the oldest.
        BlockingQueue<String> second = bodies(consumer(builder(1).build(), name).name("group").singleActiveConsumer());
        send(producer, numbers(1, 10));
        equal(numbers(1, 10), take(first, 9));
        eventually(9L, () -> storedOffset(active));
        equal(0, second.size());
        active.close();
        send(producer, numbers(10, 20));
        equal(numbers(10, 20), take(second, 10));
    }

    private static void superStreamKeys(String name) throws Exception {
        ENVIRONMENT.streamCreator().name(name).superStream().bindingKeys("eu", "us").creator().create();
        Producer producer =
                ENVIRONMENT.producerBuilder().superStream(name).routing(StreamScenarios::body).key().producerBuilder().build();
        send(producer, List.of("eu", "us", "eu", "us"));
        equal(List.of("eu", "eu"), take(bodiesFrom(name + "-eu", OffsetSpecification.first()), 2));
        equal(List.of("us", "us"), take(bodiesFrom(name + "-us", OffsetSpecification.first()), 2));
        producer.close();
        ENVIRONMENT.deleteSuperStream(name);
        equal(false, ENVIRONMENT.streamExists(name + "-eu"));
    }

    /** Three members share three partitions, and the last one takes over all of them. */
    private static void superStreamGroup(String name) throws Exception {
        ENVIRONMENT.streamCreator().name(name).superStream().partitions(3).creator().create();
        BlockingQueue<String> bodies = new LinkedBlockingQueue<>();
        List<Set<String>> assigned = new ArrayList<>();
        List<Consumer> members = new ArrayList<>();
        List<List<Set<String>>> afterEachJoin = List.of(
                List.of(Set.of(name + "-0", name + "-1", name + "-2")),
                List.of(Set.of(name + "-0", name + "-2"), Set.of(name + "-1")),
                List.of(Set.of(name + "-0"), Set.of(name + "-1"), Set.of(name + "-2")));
        for (int node = 0; node < 3; node++) {
            Set<String> partitions = ConcurrentHashMap.newKeySet();
            assigned.add(partitions);
            members.add(builder(node).build().consumerBuilder().superStream(name).name("group").singleActiveConsumer()
                    .noTrackingStrategy().consumerUpdateListener(context -> {
                        if (context.isActive()) {
                            partitions.add(context.stream());
                        } else {
                            partitions.remove(context.stream());
                        }
                        return OffsetSpecification.first();
                    }).messageHandler(into(bodies)).build());
            eventually(afterEachJoin.get(node), () -> assigned);
        }
        send(ENVIRONMENT.producerBuilder().superStream(name).routing(StreamScenarios::body).producerBuilder().build(),
                numbers(0, 90));
        equal(Set.copyOf(numbers(0, 90)), Set.copyOf(take(bodies, 90)));
        members.get(0).close();
        members.get(1).close();
        eventually(3, assigned.get(2)::size);
    }

    private static void deletedStream(String name) throws Exception {
        BlockingQueue<Resource.State> states = new LinkedBlockingQueue<>();
        Environment environment =
                builder(1).topologyUpdateBackOffDelayPolicy(BackOffDelayPolicy.fixed(Duration.ofMillis(200))).build();
        create(environment, name).listeners(context -> states.add(context.currentState())).build();
        bodies(consumer(environment, name).listeners(context -> states.add(context.currentState())));
        ENVIRONMENT.deleteStream(name);
        eventually(2L, () -> states.stream().filter(Resource.State.CLOSED::equals).count());
    }

    private static void recovery(String name) throws Exception {
        BlockingQueue<Resource.State> states = new LinkedBlockingQueue<>();
        Environment environment =
                builder(1).username(VHOST).recoveryBackOffDelayPolicy(BackOffDelayPolicy.fixed(Duration.ofSeconds(1))).build();
        Producer producer = create(environment, name).name("orders").listeners(c -> states.add(c.currentState())).build();
        BlockingQueue<String> bodies = bodies(consumer(environment, name).listeners(c -> states.add(c.currentState())));
        send(producer, numbers(0, 10));
        equal(numbers(0, 10), take(bodies, 10));
        closeConnections(3); // for metadata, the producer and the consumer
        eventually(4L, () -> states.stream().filter(Resource.State.OPEN::equals).count()); // each has opened twice
        send(producer, numbers(10, 20));
        // The client subscribes again at the last offset that it has dispatched, so it may repeat that message.
        eventually(true, () -> bodies.contains("19"));
        bodies.remove("9");
        equal(numbers(10, 20), List.copyOf(bodies));
    }

    private static void tls(String name) throws Exception {
        sslContext(); // to warm up
        Environment environment = builder(1).port(5551)
                .tls().sslContext(SslContextBuilder.forClient().trustManager(trustManagers()).build()).environmentBuilder()
                .build();
        send(create(environment, name).build(), numbers(0, 10));
        equal(numbers(0, 10), take(bodies(consumer(environment, name)), 10));
    }

    private static void tokenRenewal(String name) throws Exception {
        BlockingQueue<Resource.State> states = new LinkedBlockingQueue<>();
        Environment environment = builder(1).oauth2().tokenEndpointUri(TOKEN_URL).clientId("app")
                .clientSecret(CLIENT_SECRET).grantType("client_credentials").environmentBuilder().build();
        Producer producer = create(environment, name).listeners(c -> states.add(c.currentState())).build();
        BlockingQueue<String> bodies = bodies(consumer(environment, name).listeners(c -> states.add(c.currentState())));
        outliveToken();
        send(producer, numbers(0, 10));
        equal(numbers(0, 10), take(bodies, 10));
        check(!states.contains(Resource.State.RECOVERING), "the client had to reconnect");
    }
}
