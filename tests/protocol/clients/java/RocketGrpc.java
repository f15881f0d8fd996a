import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.LiteSimpleConsumer;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.SendReceipt;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/**
 * RocketMQ's Java client of release 5: RocketGrpc ENDPOINTS RUN STEP... prints "ok   STEP " or "FAIL STEP: why".
 * Each step has the topic and the consumer group STEP-RUN, which are there already.
 */
public class RocketGrpc {
    static final ClientServiceProvider provider = ClientServiceProvider.loadService();
    static final long PATIENCE = 100_000;
    static ClientConfiguration conf;

    interface Step { void run(String topic) throws Exception; }

    static final Map<String, Step> steps = Map.of("normal", RocketGrpc::normal, "filters", RocketGrpc::filters,
        "delayed", RocketGrpc::delayed, "transaction", RocketGrpc::transaction, "push", RocketGrpc::push,
        "dead", RocketGrpc::dead, "ordered", RocketGrpc::ordered, "priority", RocketGrpc::priority, "lite", RocketGrpc::lite,
        "exclusive", RocketGrpc::exclusive);

    public static void main(String[] args) throws Exception {
        conf = ClientConfiguration.newBuilder().setEndpoints(args[0]).setRequestTimeout(Duration.ofSeconds(10)).build();
        List<Thread> threads = new ArrayList<>();
        for (String name : Arrays.asList(args).subList(2, args.length)) {
            Thread t = new Thread(() -> {
                try {
                    steps.get(name).run(name + "-" + args[1]);
                    System.out.println("ok   " + name + " ");
                } catch (Throwable e) {
                    e.printStackTrace();
                    System.out.println("FAIL " + name + ": " + e);
                }
            });
            t.start();
            threads.add(t);
        }
        for (Thread t : threads) {
            t.join();
        }
        System.exit(0);
    }

    static Producer producer(String topic) throws Exception {
        return provider.newProducerBuilder().setClientConfiguration(conf).setTopics(topic)
            .setTransactionChecker(m -> text(m).equals("orphan") ? TransactionResolution.COMMIT : TransactionResolution.ROLLBACK)
            .build();
    }

    static SimpleConsumer simple(String group, String topic, FilterExpression filter) throws Exception {
        return provider.newSimpleConsumerBuilder().setClientConfiguration(conf).setConsumerGroup(group)
            .setAwaitDuration(Duration.ofSeconds(5)).setSubscriptionExpressions(Map.of(topic, filter)).build();
    }

    static PushConsumer pushing(String topic, Listener listener) throws Exception {
        return provider.newPushConsumerBuilder().setClientConfiguration(conf).setConsumerGroup(topic)
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).setMessageListener(listener).build();
    }

    static MessageBuilder message(String topic, String body) {
        return provider.newMessageBuilder().setTopic(topic).setBody(body.getBytes(StandardCharsets.UTF_8));
    }

    static String text(MessageView m) {
        ByteBuffer b = m.getBody();
        byte[] bytes = new byte[b.remaining()];
        b.duplicate().get(bytes);
        return new String(bytes, StandardCharsets.UTF_8);
    }

    static Set<String> texts(List<MessageView> ms) {
        return ms.stream().map(RocketGrpc::text).collect(Collectors.toCollection(TreeSet::new));
    }

    static void same(Object got, Object want) {
        if (!got.equals(want)) {
            throw new IllegalStateException(got + " instead of " + want);
        }
    }

    /** n messages, acknowledged; none may come for quiet milliseconds after them. */
    static List<MessageView> take(SimpleConsumer c, int n, long quiet) throws Exception {
        List<MessageView> got = new ArrayList<>();
        long end = System.currentTimeMillis() + PATIENCE;
        while (got.size() < n || quiet > 0 && System.currentTimeMillis() < end) {
            if (System.currentTimeMillis() > end) {
                throw new IllegalStateException(got.size() + " of " + n + " messages came");
            }
            for (MessageView m : c.receive(32, Duration.ofSeconds(20))) {
                got.add(m);
                c.ack(m);
                if (got.size() == n) {
                    end = System.currentTimeMillis() + (quiet > 0 ? quiet : PATIENCE);
                }
            }
        }
        same(got.size(), n);
        return got;
    }

    static void normal(String topic) throws Exception {
        try (Producer p = producer(topic); SimpleConsumer c = simple(topic, topic, FilterExpression.SUB_ALL)) {
            Set<String> sent = new TreeSet<>();
            for (int i = 0; i < 20; i++) {
                p.send(message(topic, "m" + i).setTag("t").setKeys("k" + i, "all").addProperty("n", "" + i).build());
                sent.add("m" + i);
            }
            List<MessageView> got = take(c, 20, 0);
            same(texts(got), sent);
            for (MessageView m : got) {
                same(m.getTag().get() + m.getProperties().get("n") + m.getKeys().size() + m.getDeliveryAttempt(),
                    "t" + text(m).substring(1) + "21");
            }
        }
    }

    static void filters(String topic) throws Exception {
        FilterExpression sql = new FilterExpression("n > 5 AND colour = 'blue'", FilterExpressionType.SQL92);
        try (Producer p = producer(topic); SimpleConsumer tags = simple(topic, topic, new FilterExpression("a || b"));
             SimpleConsumer some = simple(topic + "-sql", topic, sql)) {
            for (int i = 0; i < 9; i++) {
                p.send(message(topic, "" + i).setTag("abc".substring(i % 3, i % 3 + 1)).addProperty("n", "" + i)
                    .addProperty("colour", "blue").build());
            }
            same(texts(take(tags, 6, 0)), new TreeSet<>(List.of("0", "1", "3", "4", "6", "7")));
            same(texts(take(some, 3, 0)), new TreeSet<>(List.of("6", "7", "8")));
        }
    }

    static void delayed(String topic) throws Exception {
        try (Producer p = producer(topic); SimpleConsumer c = simple(topic, topic, FilterExpression.SUB_ALL)) {
            long at = System.currentTimeMillis() + 4000;
            SendReceipt recalled = p.send(message(topic, "recalled").setDeliveryTimestamp(at).build());
            p.send(message(topic, "late").setDeliveryTimestamp(at).build());
            p.recallMessage(topic, recalled.getRecallHandle());
            same(texts(take(c, 1, 3000)), Set.of("late"));
            if (System.currentTimeMillis() < at) {
                throw new IllegalStateException("it came early");
            }
        }
    }

    static void transaction(String topic) throws Exception {
        try (SimpleConsumer c = simple(topic, topic, FilterExpression.SUB_ALL)) {
            try (Producer dying = producer(topic)) {
                for (String body : List.of("committed", "rolled back", "orphan")) {
                    Transaction t = dying.beginTransaction();
                    dying.send(message(topic, body).build(), t);
                    if (body.equals("committed")) {
                        t.commit();
                    } else if (body.equals("rolled back")) {
                        t.rollback();
                    }
                }
            }
            try (Producer other = producer(topic)) {
                same(texts(take(c, 2, 0)), Set.of("committed", "orphan"));
            }
        }
    }

    /** Keeps what it got, and fails as long as fails says. */
    static class Listener implements org.apache.rocketmq.client.apis.consumer.MessageListener {
        final List<MessageView> got = new ArrayList<>();
        final Predicate<MessageView> fails;

        Listener(Predicate<MessageView> fails) { this.fails = fails; }

        public synchronized ConsumeResult consume(MessageView m) {
            if (fails.test(m)) {
                return ConsumeResult.FAILURE;
            }
            got.add(m);
            return ConsumeResult.SUCCESS;
        }

        List<MessageView> await(int n) throws Exception {
            for (long end = System.currentTimeMillis() + PATIENCE; ; Thread.sleep(100)) {
                synchronized (this) {
                    if (got.size() >= n) {
                        return new ArrayList<>(got);
                    }
                    if (System.currentTimeMillis() > end) {
                        throw new IllegalStateException(got.size() + " of " + n + " messages came");
                    }
                }
            }
        }
    }

    static void push(String topic) throws Exception {
        Listener listener = new Listener(m -> m.getDeliveryAttempt() == 1);
        Set<String> sent = new TreeSet<>();
        try (Producer p = producer(topic)) {
            for (int i = 0; i < 10; i++) {
                p.send(message(topic, "" + i).build());
                sent.add("" + i);
            }
            try (PushConsumer c = pushing(topic, listener)) {
                same(texts(listener.await(10)), sent);
            }
        }
    }

    static void dead(String topic) throws Exception {
        Listener listener = new Listener(m -> true);
        try (Producer p = producer(topic); PushConsumer c = pushing(topic, listener)) {
            p.send(message(topic, "poison").addProperty("p", "v").build());
            String letters = "%DLQ%" + topic;
            for (long end = System.currentTimeMillis() + PATIENCE; ; Thread.sleep(1000)) {
                try (SimpleConsumer d = simple(topic + "-letters", letters, FilterExpression.SUB_ALL)) {
                    same(take(d, 1, 0).get(0).getProperties().get("p"), "v");
                    return;
                } catch (Exception e) { // there is no such topic yet
                    if (System.currentTimeMillis() > end) {
                        throw e;
                    }
                }
            }
        }
    }

    static void priority(String topic) throws Exception {
        try (Producer p = producer(topic); SimpleConsumer c = simple(topic, topic, FilterExpression.SUB_ALL)) {
            for (int n : List.of(1, 3, 2, 1, 2, 3)) {
                p.send(message(topic, "" + n).setPriority(n).build());
            }
            same(take(c, 6, 0).stream().map(m -> m.getPriority().get()).toList(), List.of(3, 3, 2, 2, 1, 1));
        }
    }

    /** Only subscribed lite topics are read, each in order, also where a message fails at first. */
    static void lite(String topic) throws Exception {
        Set<String> failed = new HashSet<>();
        Listener listener = new Listener(m -> text(m).endsWith("3") && failed.add(text(m)));
        try (Producer p = producer(topic); LitePushConsumer c = provider.newLitePushConsumerBuilder().setClientConfiguration(conf)
            .setConsumerGroup(topic).bindTopic(topic).setMessageListener(listener).build()) {
            c.subscribeLite("x");
            for (int i = 0; i < 5; i++) {
                for (String name : List.of("z", "y", "x")) {
                    p.send(message(topic, name + i).setLiteTopic(name).build());
                }
            }
            listener.await(5);
            c.subscribeLite("y", OffsetOption.ofOffset(2));
            same(listener.await(8).stream().map(RocketGrpc::text).collect(Collectors.joining()), "x0x1x2x3x4y2y3y4");
        }
    }

    static LiteSimpleConsumer liteSimple(String topic) throws Exception {
        return provider.newLiteSimpleConsumerBuilder().setClientConfiguration(conf).setConsumerGroup(topic).bindTopic(topic)
            .setAwaitDuration(Duration.ofSeconds(5)).build();
    }

    /** A lite topic's second subscriber goes on where the first one was, which is told so. */
    static void exclusive(String topic) throws Exception {
        try (Producer p = producer(topic); LiteSimpleConsumer first = liteSimple(topic); LiteSimpleConsumer second = liteSimple(topic)) {
            for (LiteSimpleConsumer c : List.of(first, second)) {
                String body = c == first ? "one" : "two";
                c.subscribeLite("x");
                p.send(message(topic, body).setLiteTopic("x").build());
                if (c == second) {
                    same(first.receive(32, Duration.ofSeconds(20)), List.of());
                    same(first.getLiteTopicSet(), Set.of());
                }
                List<MessageView> got = List.of();
                for (long end = System.currentTimeMillis() + PATIENCE; got.isEmpty() && System.currentTimeMillis() < end; ) {
                    got = c.receive(32, Duration.ofSeconds(20));
                }
                same(texts(got), Set.of(body));
                c.ack(got.get(0));
            }
        }
    }

    static void ordered(String topic) throws Exception {
        Set<String> failed = Collections.synchronizedSet(new HashSet<>());
        Listener listener = new Listener(m -> text(m).endsWith("3") && failed.add(text(m)));
        try (Producer p = producer(topic); PushConsumer c = pushing(topic, listener)) {
            for (int i = 0; i < 10; i++) {
                for (String g : List.of("x", "y", "z")) {
                    p.send(message(topic, g + i).setMessageGroup(g).build());
                }
            }
            List<MessageView> got = listener.await(30);
            for (String g : List.of("x", "y", "z")) {
                List<String> order = got.stream().filter(m -> m.getMessageGroup().get().equals(g)).map(RocketGrpc::text).toList();
                List<String> want = new ArrayList<>();
                for (int i = 0; i < 10; i++) {
                    want.add(g + i);
                }
                same(order, want);
            }
        }
    }
}
