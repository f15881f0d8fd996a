import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.*;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.common.message.Message;

/**
 * Sends with RocketMQ's client of release 4 and receives with that of release 5, and the other way round:
 *
 *   RocketBoth NAMESERVERS ENDPOINTS RUN    the topics normal-RUN, fifo-RUN, delay-RUN and transaction-RUN are there
 *
 * Prints, in order, what each receiver sees of each message, but for what brokers note for themselves. Ids, hosts and times
 * are replaced by what they have to do with the sender's.
 */
public class RocketBoth {
    static final ClientServiceProvider provider = ClientServiceProvider.loadService();
    static final Set<String> printed = new ConcurrentSkipListSet<>();
    static final Map<String, String> ids = new ConcurrentHashMap<>();
    static final long began = System.currentTimeMillis();
    static final String host = hostName();
    static String run;
    static final int messages = 14;

    static byte[] bytes(String s) { return s.getBytes(StandardCharsets.UTF_8); }

    /** A time is told by whether it is one since this program began. */
    static String time(long ms) { return ms >= began && ms < began + 600_000 ? "TIME" : "" + ms; }

    static String hostName() {
        try {
            return java.net.InetAddress.getLocalHost().getHostName();
        } catch (java.net.UnknownHostException e) {
            return null;
        }
    }

    static String value(String v, String id) {
        if (v.equals(id)) return "ID";
        if (v.equals(host)) return "HOST";
        return v.matches("1[0-9]{12}") ? time(Long.parseLong(v)) : v;
    }

    /** What RocketMQ's brokers note in a message while they keep it. */
    static final Set<String> brokers = Set.of("BORN_TIMESTAMP", "CLUSTER", "CONSUME_START_TIME", "MAX_OFFSET", "MIN_OFFSET", "MSG_REGION",
        "PGROUP", "REAL_QID", "REAL_TOPIC", "RECONSUME_TIME", "TIMER_DEQUEUE_MS", "TIMER_ENQUEUE_MS", "TIMER_OUT_MS", "TRACE_ON", "__SHARDINGKEY");

    static void print(String by, byte[] body, String id, Map<String, String> properties, Map<String, Object> seen) {
        String text = new String(body, StandardCharsets.UTF_8);
        for (long end = System.currentTimeMillis() + 20_000; !ids.containsKey(text) && System.currentTimeMillis() < end; )
            Thread.onSpinWait(); // it comes before its sender has the answer
        seen.put("id", id.equals(ids.get(text)) ? "as sent" : id + ", not " + ids.get(text));
        properties.forEach((k, v) -> {
            if (!brokers.contains(k)) seen.put("property " + k, value(v, id));
        });
        StringBuilder line = new StringBuilder(by + " received \"" + text.replaceAll("x{9,}", "x…") + "\" of " + text.length());
        seen.forEach((k, v) -> {
            if (v != null && !v.equals(0) && !v.equals(Optional.empty()) && !v.equals(List.of()))
                line.append("\n    ").append(k).append(": ").append(v instanceof Optional ? ((Optional<?>) v).get() : v);
        });
        printed.add(line.toString());
    }

    public static void main(String[] args) throws Exception {
        ClientConfiguration conf = ClientConfiguration.newBuilder().setEndpoints(args[1])
            .setRequestTimeout(Duration.ofSeconds(15)).build();
        run = "-" + args[2];
        List<String> topics = List.of("normal" + run, "fifo" + run, "delay" + run, "transaction" + run);
        Map<String, FilterExpression> all = new HashMap<>();
        for (String t : topics) all.put(t, FilterExpression.SUB_ALL);
        DefaultMQPushConsumer old = new DefaultMQPushConsumer("4" + run);
        old.setNamesrvAddr(args[0]);
        old.setMqClientApiTimeout(15_000);
        old.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        for (String t : topics) old.subscribe(t, "*");
        old.registerMessageListener((MessageListenerConcurrently) (ms, c) -> {
            for (MessageExt m : ms) print(m);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        old.start();
        PushConsumer now = provider.newPushConsumerBuilder().setClientConfiguration(conf).setConsumerGroup("5" + run)
            .setSubscriptionExpressions(all).setMessageListener(m -> {
                print(m);
                return ConsumeResult.SUCCESS;
            }).build();
        old(args[0]);
        now(conf, topics);
        for (long end = System.currentTimeMillis() + 60_000; printed.size() < 2 * messages && System.currentTimeMillis() < end; )
            Thread.sleep(50);
        printed.forEach(System.out::println);
        System.exit(0);
    }

    static void print(MessageExt m) {
        Map<String, Object> seen = new TreeMap<>();
        seen.put("flag", m.getFlag());
        seen.put("system flag", m.getSysFlag());
        seen.put("group", m.getProperty("__SHARDINGKEY"));
        seen.put("retried", m.getReconsumeTimes());
        seen.put("born", time(m.getBornTimestamp()));
        seen.put("from", m.getBornHost().toString().replaceAll("^/[0-9.]+:[0-9]+$", "an address"));
        seen.put("transaction", m.getTransactionId() == null ? null : value(m.getTransactionId(), m.getMsgId()));
        print("4", m.getBody(), m.getMsgId(), m.getProperties(), seen);
    }

    static void print(MessageView m) {
        Map<String, Object> seen = new TreeMap<>();
        seen.put("tag", m.getTag());
        seen.put("keys", m.getKeys());
        seen.put("group", m.getMessageGroup());
        seen.put("delivery", m.getDeliveryTimestamp().map(RocketBoth::time));
        seen.put("priority", m.getPriority());
        seen.put("attempt", m.getDeliveryAttempt());
        seen.put("born", time(m.getBornTimestamp()));
        seen.put("from", value(m.getBornHost(), null).replaceAll("^[0-9.]+$", "an address"));
        byte[] body = new byte[m.getBody().remaining()];
        m.getBody().get(body);
        print("5", body, m.getMessageId().toString(), m.getProperties(), seen);
    }

    static void old(String servers) throws Exception {
        TransactionMQProducer p = new TransactionMQProducer("writers" + run);
        p.setNamesrvAddr(servers);
        p.setSendMsgTimeout(15_000);
        p.setMqClientApiTimeout(15_000);
        p.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message m, Object arg) { return LocalTransactionState.COMMIT_MESSAGE; }
            public LocalTransactionState checkLocalTransaction(MessageExt m) { return LocalTransactionState.COMMIT_MESSAGE; }
        });
        p.start();
        Message full = new Message("normal" + run, "tag", "k1 k2", bytes("4 with everything"));
        full.setFlag(7);
        full.setBuyerId("buyer");
        full.setWaitStoreMsgOK(false);
        full.putUserProperty("colour", "grün");
        full.putUserProperty("__own", "with: colon and = sign");
        sent(full, p.send(full));
        Message bare = new Message("normal" + run, bytes("4 with nothing"));
        sent(bare, p.send(bare));
        Message large = new Message("normal" + run, bytes("4 compressed " + "x".repeat(20_000)));
        sent(large, p.send(large));
        List<Message> batch = List.of(new Message("normal" + run, "b", "kb", bytes("4 in a batch, first")), new Message("normal" + run, bytes("4 in a batch, second")));
        p.send(new ArrayList<>(batch));
        for (Message m : batch) ids.put(new String(m.getBody(), StandardCharsets.UTF_8), MessageClientIDSetter.getUniqID(m));
        Message late = new Message("delay" + run, bytes("4 delayed"));
        late.setDelayTimeLevel(1);
        sent(late, p.send(late));
        Message ordered = new Message("fifo" + run, bytes("4 ordered"));
        MessageAccessor.putProperty(ordered, "__SHARDINGKEY", "group");
        sent(ordered, p.send(ordered, (qs, m, arg) -> qs.get(0), null));
        Message half = new Message("transaction" + run, "t", "kt", bytes("4 in a transaction"));
        sent(half, p.sendMessageInTransaction(half, null));
    }

    static void sent(Message m, SendResult r) {
        if (r.getSendStatus() != SendStatus.SEND_OK) throw new IllegalStateException(r.toString());
        ids.put(new String(m.getBody(), StandardCharsets.UTF_8), r.getMsgId());
    }

    static MessageBuilder message(String topic) { return provider.newMessageBuilder().setTopic(topic); }

    static void now(ClientConfiguration conf, List<String> topics) throws Exception {
        Producer p = provider.newProducerBuilder().setClientConfiguration(conf).setTopics(topics.toArray(new String[0]))
            .setTransactionChecker(m -> TransactionResolution.COMMIT).build();
        sent(p, "5 with everything", message("normal" + run).setTag("tag").setKeys("k1", "k2").addProperty("colour", "grün")
            .addProperty("__own", "with: colon and = sign"));
        sent(p, "5 with nothing", message("normal" + run));
        sent(p, "5 large " + "x".repeat(20_000), message("normal" + run));
        sent(p, "5 delayed", message("delay" + run).setDeliveryTimestamp(System.currentTimeMillis() + 1000));
        sent(p, "5 ordered", message("fifo" + run).setMessageGroup("group"));
        Transaction t = p.beginTransaction();
        String half = "5 in a transaction";
        ids.put(half, p.send(message("transaction" + run).setTag("t").setKeys("kt").setBody(bytes(half)).build(), t).getMessageId().toString());
        t.commit();
    }

    static void sent(Producer p, String text, MessageBuilder m) throws Exception {
        ids.put(text, p.send(m.setBody(bytes(text)).build()).getMessageId().toString());
    }
}
