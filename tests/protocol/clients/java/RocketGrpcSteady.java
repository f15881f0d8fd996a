import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.producer.Producer;

/**
 * Sends in several message groups at the same time and consumes them in order, with RocketMQ's client of release 5:
 * RocketGrpcSteady ENDPOINTS TOPIC, whose consumer group has the topic's name. In the topic "lite", lite topics take the
 * place of message groups. What is not acknowledged is sent again.
 * It says "ready" once messages flow, and what became of them once it reads a line:
 *
 *   sent N, again N, longest gap N ms, missing N, out of order N, twice N, all read after N ms
 */
public class RocketGrpcSteady {
    public static void main(String[] args) throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration conf = ClientConfiguration.newBuilder().setEndpoints(args[0]).setRequestTimeout(Duration.ofSeconds(5)).build();
        Map<String, Integer> sent = new ConcurrentHashMap<>(), came = new ConcurrentHashMap<>();
        AtomicInteger again = new AtomicInteger(), disorder = new AtomicInteger(), twice = new AtomicInteger();
        AtomicLong gap = new AtomicLong();
        List<String> groups = List.of("a", "b", "c", "d", "e", "f");
        boolean lite = args[1].equals("lite");
        MessageListener listener = m -> {
            int n = Integer.parseInt(StandardCharsets.UTF_8.decode(m.getBody()).toString());
            came.compute(m.getMessageGroup().or(m::getLiteTopic).get(), (group, next) -> {
                if (next == null) next = 0;
                if (n < next) twice.incrementAndGet();
                if (n > next) disorder.incrementAndGet();
                return Math.max(next, n + 1);
            });
            return ConsumeResult.SUCCESS;
        };
        if (lite) {
            LitePushConsumer c = provider.newLitePushConsumerBuilder().setClientConfiguration(conf).setConsumerGroup(args[1])
                .bindTopic(args[1]).setMessageListener(listener).build();
            for (String group : groups) c.subscribeLite(group);
        } else {
            provider.newPushConsumerBuilder().setClientConfiguration(conf).setConsumerGroup(args[1])
                .setSubscriptionExpressions(Map.of(args[1], FilterExpression.SUB_ALL)).setMessageListener(listener).build();
        }
        Producer p = provider.newProducerBuilder().setClientConfiguration(conf).setTopics(args[1]).build();
        CompletableFuture<String> end = CompletableFuture.supplyAsync(() -> new Scanner(System.in).nextLine());
        List<Thread> threads = new ArrayList<>();
        for (String group : groups) {
            Thread t = new Thread(() -> {
                long last = System.currentTimeMillis();
                for (int n = 0; !end.isDone(); ) {
                    try {
                        var m = provider.newMessageBuilder().setTopic(args[1]).setBody(("" + n).getBytes());
                        p.send((lite ? m.setLiteTopic(group) : m.setMessageGroup(group)).build());
                        sent.put(group, ++n);
                        long now = System.currentTimeMillis(), since = now - last;
                        if (n > 1) gap.accumulateAndGet(since, Math::max);
                        last = now;
                        Thread.sleep(20);
                    } catch (Exception e) {
                        again.incrementAndGet();
                        System.err.println(e);
                    }
                }
            });
            t.start();
            threads.add(t);
        }
        while (came.size() < threads.size() || Collections.min(came.values()) < 10) Thread.sleep(10);
        System.out.println("ready");
        for (Thread t : threads) t.join();
        long ended = System.currentTimeMillis();
        for (int i = 0; i < 6000 && !came.equals(sent); i++) Thread.sleep(10);
        int all = sent.values().stream().mapToInt(n -> n).sum(), read = came.values().stream().mapToInt(n -> n).sum();
        System.out.printf("sent %d, again %d, longest gap %d ms, missing %d, out of order %d, twice %d, all read after %d ms%n", all, again.get(), gap.get(),
            all - read, disorder.get(), twice.get(),
            System.currentTimeMillis() - ended);
        System.exit(0);
    }
}
