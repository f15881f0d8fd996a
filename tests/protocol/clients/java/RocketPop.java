import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

/**
 * Sends N messages and one for a later time by one NameServer; two consumers, whose queues the brokers assign, take them
 * one by one (pop mode) by another.
 */
public class RocketPop {
    static final String TOPIC = "RocketPop", GROUP = "pop-readers";

    public static void main(String[] args) throws Exception {
        int n = Integer.parseInt(args[2]);
        DefaultMQProducer p = new DefaultMQProducer("pop-writers");
        p.setNamesrvAddr(args[0]);
        p.setSendMsgTimeout(15_000); // a machine that others keep busy
        p.setMqClientApiTimeout(15_000);
        p.start();
        for (int i = 0; i < n; i++) send(p, new Message(TOPIC, ("message " + i).getBytes()));
        var client = p.getDefaultMQProducerImpl().getMqClientFactory();
        client.getMQClientAPIImpl().setMessageRequestMode(client.findBrokerAddressInPublish("broker-1"), TOPIC, GROUP,
            MessageRequestMode.POP, 0, 5000);
        Message late = new Message(TOPIC, "late".getBytes());
        late.setDelayTimeMs(2000);
        long due = System.currentTimeMillis() + 2000;
        send(p, late);

        Map<String, Integer> got = new ConcurrentHashMap<>();
        AtomicInteger popped = new AtomicInteger(), early = new AtomicInteger();
        CountDownLatch all = new CountDownLatch(n + 1);
        List<DefaultMQPushConsumer> consumers = new ArrayList<>();
        for (int i = 0; i < 2; i++) {
            DefaultMQPushConsumer c = new DefaultMQPushConsumer(GROUP);
            c.setNamesrvAddr(args[1]);
            c.setMqClientApiTimeout(15_000);
            c.setInstanceName("pop-" + i);
            c.setClientRebalance(false);
            c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            c.subscribe(TOPIC, "*");
            c.registerMessageListener((MessageListenerConcurrently) (ms, ctx) -> {
                for (var m : ms) {
                    String body = new String(m.getBody());
                    if (m.getProperty(MessageConst.PROPERTY_POP_CK) != null) popped.incrementAndGet();
                    if (body.equals("late") && System.currentTimeMillis() < due) early.incrementAndGet();
                    if (got.merge(body, 1, Integer::sum) == 1) all.countDown();
                }
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            c.start();
            consumers.add(c);
        }
        all.await(60, TimeUnit.SECONDS);
        for (var c : consumers) c.shutdown();
        p.shutdown();
        long twice = got.values().stream().filter(times -> times > 1).count();
        System.out.println(got.size() + " messages, " + popped + " popped, " + twice + " twice, " + early + " early");
        System.exit(0);
    }

    static void send(DefaultMQProducer p, Message m) throws Exception {
        SendResult r = p.send(m);
        if (r.getSendStatus() != SendStatus.SEND_OK) throw new AssertionError(r.toString());
    }
}
