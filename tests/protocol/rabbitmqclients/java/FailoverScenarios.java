import com.rabbitmq.client.amqp.AmqpException;
import com.rabbitmq.client.amqp.Connection;
import com.rabbitmq.client.amqp.Management;
import com.rabbitmq.client.amqp.Publisher;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import com.rabbitmq.stream.BackOffDelayPolicy;
import com.rabbitmq.stream.Environment;
import com.rabbitmq.stream.OffsetSpecification;
import com.rabbitmq.stream.Producer;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.NavigableSet;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.LongConsumer;
import java.util.stream.IntStream;

/**
 * RabbitMQ's Java clients keep publishing and consuming while each node is killed and restarted in turn. The scenarios are
 * synchronized, so that one does not kill a node while the other is connecting.
 */
final class FailoverScenarios extends Scenarios {
    private static final Duration RETRY_DELAY = Duration.ofSeconds(1);

    /** The numbers of the messages that the broker has confirmed, and of those that a consumer has received. */
    private record Progress(NavigableSet<Long> confirmed, NavigableSet<Long> received) {
        Progress() {
            this(new ConcurrentSkipListSet<>(), new ConcurrentSkipListSet<>());
        }
    }

    public static void main(String[] args) throws Exception {
        run(Map.of("quorum-queue", FailoverScenarios::quorumQueue, "stream", FailoverScenarios::stream));
    }

    private static List<String> uris(String scheme, int port) {
        return IntStream.range(0, nodes()).mapToObj(n -> scheme + "://guest:guest@" + host(n) + ":" + port + "/" + VHOST).toList();
    }

    /** Publishes numbers during the failures, and checks that all confirmed ones arrive. */
    private static void failEachNode(Progress progress, LongConsumer publish) throws Exception {
        AtomicLong sent = new AtomicLong();
        ScheduledExecutorService publisher = Executors.newSingleThreadScheduledExecutor();
        publisher.scheduleWithFixedDelay(() -> publish.accept(sent.incrementAndGet()), 0, 2, TimeUnit.MILLISECONDS);
        for (int node = 0; node < nodes(); node++) {
            awaitLaterMessage(progress, sent.get());
            control("kill", node);
            awaitLaterMessage(progress, sent.get());
            control("start", node);
        }
        publisher.shutdown();
        eventually(List.of(), () -> progress.confirmed.stream().filter(n -> !progress.received.contains(n)).limit(20).toList());
    }

    private static void awaitLaterMessage(Progress progress, long number) throws Exception {
        eventually("confirmed: true, received: true", () ->
                "confirmed: " + (progress.confirmed.higher(number) != null) + ", received: " + (progress.received.higher(number) != null));
    }

    private static Connection connect() {
        return new AmqpEnvironmentBuilder().build().connectionBuilder().uris(uris("amqp", 5672).toArray(String[]::new))
                .recovery().backOffDelayPolicy(com.rabbitmq.client.amqp.BackOffDelayPolicy.fixed(RETRY_DELAY))
                .connectionBuilder().build();
    }

    private static synchronized void quorumQueue(String name) throws Exception {
        Progress progress = new Progress();
        Connection connection = connect();
        connection.management().queue(name).type(Management.QueueType.QUORUM).declare();
        connect().consumerBuilder().queue(name).messageHandler((context, message) -> {
            progress.received.add(Long.valueOf(text(message.body())));
            context.accept();
        }).build();
        Publisher publisher = connection.publisherBuilder().queue(name).build();
        failEachNode(progress, number -> {
            try {
                publisher.publish(publisher.message(bytes("" + number)), context -> {
                    if (context.status() == Publisher.Status.ACCEPTED) {
                        progress.confirmed.add(number);
                    }
                });
            } catch (AmqpException recovering) {
                // The message is not confirmed, so it need not arrive.
            }
        });
    }

    private static Environment environment() {
        return Environment.builder().uris(uris("rabbitmq-stream", 5552))
                .recoveryBackOffDelayPolicy(BackOffDelayPolicy.fixed(RETRY_DELAY))
                .topologyUpdateBackOffDelayPolicy(BackOffDelayPolicy.fixed(RETRY_DELAY)).build();
    }

    /** The producer resends unconfirmed messages after a failure, so the stream must deduplicate them. */
    private static synchronized void stream(String name) throws Exception {
        Progress progress = new Progress();
        Environment environment = environment();
        environment.streamCreator().stream(name).create();
        for (int member = 0; member < 2; member++) {
            environment().consumerBuilder().stream(name).name("group").singleActiveConsumer().offset(OffsetSpecification.first())
                    .autoTrackingStrategy().messageCountBeforeStorage(100).builder()
                    .messageHandler((context, message) -> progress.received.add(Long.valueOf(text(message.getBodyAsBinary()))))
                    .build();
        }
        Producer producer = environment.producerBuilder().stream(name).name("orders").confirmTimeout(Duration.ZERO).build();
        failEachNode(progress, number ->
                producer.send(producer.messageBuilder().publishingId(number).addData(bytes("" + number)).build(), status -> {
                    if (status.isConfirmed()) {
                        progress.confirmed.add(number);
                    }
                }));

        BlockingQueue<Long> stored = new LinkedBlockingQueue<>();
        environment().consumerBuilder().stream(name).offset(OffsetSpecification.first())
                .messageHandler((context, message) -> stored.add(Long.valueOf(text(message.getBodyAsBinary())))).build();
        for (long previous = 0, last = progress.confirmed.last(); previous < last; ) {
            long next = take(stored);
            check(next > previous, "the stream has " + next + " after " + previous);
            previous = next;
        }
    }
}
