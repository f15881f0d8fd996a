import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

/**
 * RocketMQ's Java client under load, for trine drill: a producer and two consumers' groups with the client's defaults,
 * but that the consumer "quick" asks the NameServers for routes every second.
 *
 * <p>Reads: "send NUMBER BODY", and "anew", which makes all clients again. Writes: "ready" once the clients run; "told
 * NUMBER STATUS" or "failed NUMBER WHY" for each message; "got CONSUMER QUEUE OFFSET BODY".
 */
public class RocketLoader {
    static final int SENDERS = 512;
    static final String[] CONSUMERS = {"default", "quick"};
    static String servers, topic, id;
    static int made;
    static DefaultMQProducer producer;
    static final List<DefaultMQPushConsumer> consumers = new ArrayList<>();

    public static void main(String[] args) throws Exception {
        // The client's threads would otherwise keep the process alive after a failure.
        Thread.currentThread().setUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            System.exit(1);
        });
        servers = args[0];
        topic = args[1];
        id = args[2];
        ExecutorService pool = Executors.newCachedThreadPool();
        Semaphore idle = new Semaphore(SENDERS);
        connect();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = in.readLine()) != null; ) {
            if (line.equals("anew")) {
                idle.acquire(SENDERS); // nothing is under way
                disconnect();
                connect();
                idle.release(SENDERS);
                continue;
            }
            String[] words = line.split(" ", 3);
            idle.acquire();
            pool.execute(() -> {
                send(words[1], words[2]);
                idle.release();
            });
        }
        System.exit(0);
    }

    static void connect() throws Exception {
        made++;
        producer = new DefaultMQProducer("p" + id);
        producer.setInstanceName("p" + made);
        producer.setNamesrvAddr(servers);
        producer.start();
        for (String name : CONSUMERS) {
            DefaultMQPushConsumer c = new DefaultMQPushConsumer(name + "-" + id);
            c.setInstanceName(name + made);
            c.setNamesrvAddr(servers);
            c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            if (name.equals("quick")) c.setPollNameServerInterval(1000);
            c.subscribe(topic, "*");
            c.registerMessageListener((MessageListenerConcurrently) (ms, ctx) -> {
                for (MessageExt m : ms)
                    say("got " + name + " " + m.getBrokerName() + "/" + m.getQueueId() + " " + m.getQueueOffset() + " "
                            + new String(m.getBody(), StandardCharsets.UTF_8));
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            c.start();
            consumers.add(c);
        }
        say("ready");
    }

    static void disconnect() {
        producer.shutdown();
        for (DefaultMQPushConsumer c : consumers) c.shutdown();
        consumers.clear();
    }

    static void send(String number, String body) {
        try {
            SendResult r = producer.send(new Message(topic, body.getBytes(StandardCharsets.UTF_8)));
            say("told " + number + " " + r.getSendStatus());
        } catch (Throwable e) {
            Throwable why = e;
            while (why.getCause() != null) why = why.getCause();
            say("failed " + number + " " + why.getClass().getSimpleName());
        }
    }

    static void say(String line) {
        synchronized (System.out) {
            System.out.println(line);
        }
    }
}
