import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

/**
 * Sends one message after another and consumes them, with the clients' defaults but for a route that is asked for every
 * second: RocketSteady NAMESERVERS TOPIC. It says "ready" once messages flow, and what became of them once it reads a line:
 *
 *   sent N, soft N, failed N, longest gap N ms, missing N, twice N, at BROKER: N sent, slowest N ms, ...
 */
public class RocketSteady {
    record Sent(String broker, long at) {}

    public static void main(String[] args) throws Exception {
        Thread.currentThread().setUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            System.exit(1); // the client's threads would keep the process alive
        });
        Map<String, Sent> sent = new ConcurrentHashMap<>();
        Map<String, Long> came = new ConcurrentHashMap<>();
        AtomicInteger twice = new AtomicInteger();
        DefaultMQProducer p = new DefaultMQProducer("steady-producer");
        p.setNamesrvAddr(args[0]);
        p.setPollNameServerInterval(1000);
        p.start();
        // The first lookup and the first send include loading the client's classes.
        @SuppressWarnings("deprecation") // the running client has a copy of the settings, which no other method returns
        var config = p.getDefaultMQProducerImpl().getMqClientFactory().getClientConfig();
        config.setMqClientApiTimeout(60_000);
        p.send(new Message(args[1], "first".getBytes()), 60_000);
        config.setMqClientApiTimeout(p.getMqClientApiTimeout());
        DefaultMQPushConsumer c = new DefaultMQPushConsumer("steady-consumer");
        c.setNamesrvAddr(args[0]);
        c.setPollNameServerInterval(1000);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.subscribe(args[1], "*");
        c.registerMessageListener((MessageListenerConcurrently) (ms, ctx) -> {
            for (MessageExt m : ms)
                if (came.putIfAbsent(new String(m.getBody()), System.currentTimeMillis()) != null) twice.incrementAndGet();
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        c.start();
        CompletableFuture<String> end = CompletableFuture.supplyAsync(() -> new Scanner(System.in).nextLine());
        int soft = 0, failed = 0;
        long last = System.currentTimeMillis(), gap = 0;
        for (int i = 0; !end.isDone(); i++) {
            String text = "message " + i;
            try {
                SendResult r = p.send(new Message(args[1], text.getBytes()));
                long now = System.currentTimeMillis();
                sent.put(text, new Sent(r.getMessageQueue().getBrokerName(), now));
                if (r.getSendStatus() != SendStatus.SEND_OK) soft++;
                if (i > 0) gap = Math.max(gap, now - last);
                last = now;
            } catch (Exception e) {
                failed++;
                System.err.println(e);
            }
            if (i == 100) {
                while (came.size() < 101) Thread.sleep(10);
                last = System.currentTimeMillis();
                System.out.println("ready");
            }
            Thread.sleep(5);
        }
        for (int i = 0; i < 6000 && !came.keySet().containsAll(sent.keySet()); i++) Thread.sleep(10);
        Map<String, long[]> brokers = new TreeMap<>();
        int missing = 0;
        for (Map.Entry<String, Sent> s : sent.entrySet()) {
            long[] b = brokers.computeIfAbsent(s.getValue().broker, k -> new long[2]);
            b[0]++;
            Long at = came.get(s.getKey());
            if (at == null) missing++;
            else b[1] = Math.max(b[1], at - s.getValue().at);
        }
        System.out.printf("sent %d, soft %d, failed %d, longest gap %d ms, missing %d, twice %d", sent.size(), soft, failed, gap,
            missing, twice.get());
        brokers.forEach((name, b) -> System.out.printf(", at %s: %d sent, slowest %d ms", name, b[0], b[1]));
        System.out.println();
        System.exit(0);
    }
}
