import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.function.*;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.QueryResult;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.*;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.exception.RemotingException;

/**
 * Uses a broker in all the ways named below, at the same time, with either version of the client:
 *
 *   RocketClient NAMESERVERS RUN [STEP]...    topics are called STEP-RUN
 *
 * A line for each step says "ok" or "FAIL", its name, and why; the exit status is 1 where one fails.
 */
public class RocketClient {
    static String servers, run;
    static DefaultMQProducer producer;

    interface Step { void run(String topic) throws Exception; }

    static Map<String, Step> steps() {
        Map<String, Step> all = new LinkedHashMap<>();
        all.put("normal", RocketClient::normal);
        all.put("batch", RocketClient::batch);
        all.put("ordered", RocketClient::ordered);
        all.put("delayed", RocketClient::delayed);
        all.put("transaction", RocketClient::transaction);
        all.put("tags", RocketClient::tags);
        all.put("sql", RocketClient::sql);
        all.put("balance", RocketClient::balance);
        all.put("goes-on", RocketClient::goesOn);
        all.put("broadcast", RocketClient::broadcast);
        all.put("request-reply", RocketClient::request);
        all.put("retry-to-dead-letter", RocketClient::retry);
        all.put("ordered-retry", RocketClient::orderedRetry);
        all.put("query", RocketClient::query);
        all.put("trace", RocketClient::trace);
        all.put("namespace", RocketClient::namespace);
        all.put("unit", RocketClient::unit);
        all.put("order-conf", RocketClient::orderConf);
        all.put("lite-pull", RocketClient::litePull);
        all.put("assigned-pull", RocketClient::assignedPull);
        all.put("create-topic", RocketClient::createTopic);
        all.put("refused", RocketClient::refused);
        return all;
    }

    public static void main(String[] args) throws Exception {
        servers = args[0];
        run = args[1];
        Map<String, Step> all = steps();
        if (args.length > 2) all.keySet().retainAll(Arrays.asList(args).subList(2, args.length));
        producer = producer("writers", "writers");
        AtomicInteger failed = new AtomicInteger();
        ExecutorService pool = Executors.newCachedThreadPool();
        for (String step : all.keySet()) route(step + "-" + run);
        for (Map.Entry<String, Step> s : all.entrySet()) pool.execute(() -> {
            long start = System.currentTimeMillis();
            String outcome = "ok   " + s.getKey();
            try {
                s.getValue().run(s.getKey() + "-" + run);
            } catch (Throwable t) {
                failed.incrementAndGet();
                StackTraceElement at = Arrays.stream(t.getStackTrace())
                    .filter(e -> e.getClassName().startsWith("RocketClient")).findFirst().orElse(null);
                outcome = "FAIL " + s.getKey() + ": " + (t + " at " + at).replace('\n', ' ');
            }
            System.out.println(outcome + " (" + (System.currentTimeMillis() - start) + " ms)");
        });
        pool.shutdown();
        pool.awaitTermination(150, TimeUnit.SECONDS);
        System.exit(failed.get() == 0 && pool.isTerminated() ? 0 : 1);
    }

    static MQClientInstance factory() throws Exception {
        Object impl = producer.getDefaultMQProducerImpl();
        for (java.lang.reflect.Method m : impl.getClass().getMethods()) // its name has changed between the versions
            if (m.getName().equalsIgnoreCase("getMqClientFactory")) return (MQClientInstance) m.invoke(impl);
        throw new AssertionError("the client has no factory");
    }

    /**
     * Asks for a topic's route: steps that do so at the same time would wait for each other, which the client gives up
     * after 3 s. What it then takes is the route of topics that are not made yet, with queues that this one may not have.
     */
    static void route(String t) throws Exception {
        MQClientInstance f = factory();
        await(() -> "no route to " + t, () -> {
            boolean made = true;
            try {
                f.getMQClientAPIImpl().getTopicRouteInfoFromNameServer(t, 15_000);
            } catch (MQClientException e) {
                made = e.getResponseCode() != 17; // TOPIC_NOT_EXIST
            } catch (RemotingException e) { // no answer in time
                return false;
            }
            if (!made) return f.updateTopicRouteInfoFromNameServer(t, true, producer);
            return f.updateTopicRouteInfoFromNameServer(t) || f.getTopicRouteTable().containsKey(t);
        });
    }

    static byte[] bytes(String s) { return s.getBytes(StandardCharsets.UTF_8); }
    static String text(Message m) { return new String(m.getBody(), StandardCharsets.UTF_8); }
    static void check(boolean ok, Object what) { if (!ok) throw new AssertionError(what); }

    static void await(Supplier<Object> state, Callable<Boolean> ok) throws Exception {
        for (long end = System.currentTimeMillis() + 45_000; !ok.call(); Thread.sleep(20))
            if (System.currentTimeMillis() > end) throw new AssertionError("waited in vain, with " + state.get());
    }

    static SendResult stored(SendResult r) {
        check(r.getSendStatus() == SendStatus.SEND_OK && r.getOffsetMsgId() != null, r);
        return r;
    }

    static SendResult send(String topic, String body) throws Exception { return stored(producer.send(new Message(topic, bytes(body)))); }

    /** A client's defaults, but for a machine that others keep busy. */
    static void begin(ClientConfig c) {
        c.setNamesrvAddr(servers);
        c.setMqClientApiTimeout(15_000);
        if (c instanceof DefaultMQProducer) ((DefaultMQProducer) c).setSendMsgTimeout(15_000);
    }

    static DefaultMQProducer producer(String group, String instance) throws Exception {
        DefaultMQProducer p = new DefaultMQProducer(group + "-" + run);
        begin(p);
        p.setInstanceName(instance + "-" + run);
        p.start();
        return p;
    }

    /** How often each text came, in the order in which they came first. */
    static class Got {
        final Map<String, Integer> times = new LinkedHashMap<>();
        void add(Message m) { add(text(m)); }
        synchronized void add(String s) { times.merge(s, 1, Integer::sum); }
        synchronized int size() { return times.size(); }
        synchronized boolean has(String s) { return times.containsKey(s); }
        synchronized boolean once() { return times.values().stream().allMatch(n -> n == 1); }
        synchronized Set<String> texts() { return new TreeSet<>(times.keySet()); }
        public synchronized String toString() { return times.toString(); }
        void await(int n) throws Exception {
            RocketClient.await(() -> size() + " of " + n + ": " + this, () -> size() >= n);
            check(size() == n && once(), "not " + n + " messages, each once: " + this);
        }
    }

    static DefaultMQPushConsumer consumer(String group, String topic, String tags) throws Exception {
        DefaultMQPushConsumer c = new DefaultMQPushConsumer(group);
        begin(c);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        if (topic != null) c.subscribe(topic, tags);
        return c;
    }

    static DefaultMQPushConsumer into(Got got, DefaultMQPushConsumer c) throws Exception {
        c.registerMessageListener((MessageListenerConcurrently) (ms, ctx) -> {
            for (MessageExt m : ms) got.add(m);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        c.start();
        return c;
    }

    static void normal(String t) throws Exception {
        Map<String, SendResult> results = new ConcurrentHashMap<>();
        for (int i = 0; i < 20; i++) {
            Message m = new Message(t, "a", "k" + i, bytes("sync " + i));
            m.putUserProperty("colour", "grün");
            m.setFlag(i);
            results.put(text(m), stored(producer.send(m)));
        }
        String large = "long " + "x".repeat(60_000); // the client compresses it
        send(t, large);
        for (int i = 0; i < 5; i++) producer.sendOneway(new Message(t, bytes("oneway " + i)));
        CountDownLatch async = new CountDownLatch(5);
        Queue<Throwable> refused = new ConcurrentLinkedQueue<>();
        for (int i = 0; i < 5; i++)
            producer.send(new Message(t, bytes("async " + i)), new SendCallback() {
                public void onSuccess(SendResult r) { async.countDown(); }
                public void onException(Throwable e) { refused.add(e); async.countDown(); }
            });
        check(async.await(45, TimeUnit.SECONDS) && refused.isEmpty(), "messages sent asynchronously were not confirmed: " + refused);
        Got got = new Got();
        Map<String, MessageExt> ms = new ConcurrentHashMap<>();
        DefaultMQPushConsumer c = consumer("g-" + t, t, "*");
        c.registerMessageListener((MessageListenerConcurrently) (some, ctx) -> {
            for (MessageExt m : some) { ms.put(text(m), m); got.add(m); }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        c.start();
        got.await(31);
        check(got.has(large), "the long message");
        for (int i = 0; i < 20; i++) {
            MessageExt m = ms.get("sync " + i);
            SendResult r = results.get("sync " + i);
            check(("k" + i).equals(m.getKeys()) && "a".equals(m.getTags()) && "grün".equals(m.getUserProperty("colour"))
                && m.getFlag() == i, "properties: " + m);
            check(m.getQueueOffset() == r.getQueueOffset() && m.getQueueId() == r.getMessageQueue().getQueueId()
                && m.getBrokerName().equals(r.getMessageQueue().getBrokerName()) && m.getMsgId().equals(r.getMsgId())
                && m.getReconsumeTimes() == 0 && m.getTopic().equals(t), "place: " + m + " and " + r);
        }
        c.shutdown();
    }

    static void batch(String t) throws Exception {
        List<Message> ms = new ArrayList<>();
        for (int i = 0; i < 10; i++) ms.add(new Message(t, "b", "bk" + i, bytes("batch " + i)));
        SendResult r = stored(producer.send(ms));
        check(r.getMsgId().split(",").length == 10 && r.getOffsetMsgId().split(",").length == 10, r);
        Got got = new Got();
        DefaultMQPushConsumer c = into(got, consumer("g-" + t, t, "b"));
        got.await(10);
        c.shutdown();
    }

    static void ordered(String t) throws Exception {
        for (int i = 0; i < 60; i++)
            stored(producer.send(new Message(t, bytes(i % 3 + " " + i / 3)), (qs, m, arg) -> qs.get((Integer) arg % qs.size()), i % 3));
        Map<String, List<Integer>> got = new ConcurrentHashMap<>();
        AtomicInteger n = new AtomicInteger();
        List<DefaultMQPushConsumer> cs = new ArrayList<>();
        for (int i = 0; i < 2; i++) {
            DefaultMQPushConsumer c = consumer("g-" + t, t, "*");
            c.registerMessageListener((MessageListenerOrderly) (ms, ctx) -> {
                for (MessageExt m : ms) {
                    String[] p = text(m).split(" ");
                    got.computeIfAbsent(p[0], k -> Collections.synchronizedList(new ArrayList<>())).add(Integer.parseInt(p[1]));
                    n.incrementAndGet();
                }
                return ConsumeOrderlyStatus.SUCCESS;
            });
            c.start();
            cs.add(c);
        }
        await(() -> got, () -> n.get() >= 60);
        // Who joins later takes queues over, after the first has unlocked them: what came before may come again.
        for (List<Integer> l : got.values()) {
            int next = 0;
            for (int v : l) {
                check(v <= next, "a gap in " + l);
                next = Math.max(next, v + 1);
            }
            check(next == 20, "the end of " + l);
        }
        for (DefaultMQPushConsumer c : cs) c.shutdown();
    }

    static void delayed(String t) throws Exception {
        Map<String, Long> at = new ConcurrentHashMap<>();
        send(t, "now");
        DefaultMQPushConsumer c = consumer("g-" + t, t, "*");
        c.registerMessageListener((MessageListenerConcurrently) (ms, ctx) -> {
            for (MessageExt m : ms) at.putIfAbsent(text(m), System.currentTimeMillis());
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        c.start();
        await(() -> at, () -> at.containsKey("now"));
        long sent = System.currentTimeMillis();
        for (int level = 1; level <= 2; level++) {
            Message m = new Message(t, bytes("level " + level));
            m.setDelayTimeLevel(level);
            stored(producer.send(m));
        }
        await(() -> at, () -> at.size() == 3);
        long one = at.get("level 1") - sent, two = at.get("level 2") - sent;
        check(one >= 950 && two >= 4950 && two < 30_000, "after " + one + " and " + two + " ms");
        c.shutdown();
    }

    static void transaction(String t) throws Exception {
        TransactionMQProducer p = new TransactionMQProducer("tx-" + run);
        begin(p);
        p.setInstanceName("tx-" + run);
        Got checked = new Got();
        p.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message m, Object arg) {
                return text(m).startsWith("commit") ? LocalTransactionState.COMMIT_MESSAGE
                    : text(m).startsWith("rollback") ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.UNKNOW;
            }
            public LocalTransactionState checkLocalTransaction(MessageExt m) {
                checked.add(m);
                check(m.getTopic().equals(t) && "tk".equals(m.getKeys()) && m.getTransactionId() != null, m);
                return text(m).startsWith("later") ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
            }
        });
        p.start();
        send(t, "plain");
        Got got = new Got();
        DefaultMQPushConsumer c = into(got, consumer("g-" + t, t, "*"));
        for (int i = 0; i < 12; i++) {
            String[] kinds = {"commit ", "rollback ", "later ", "never "};
            TransactionSendResult r = p.sendMessageInTransaction(new Message(t, "x", "tk", bytes(kinds[i % 4] + i)), null);
            check(r.getSendStatus() == SendStatus.SEND_OK && r.getTransactionId() != null, r);
        }
        await(() -> got + " and checked " + checked, () -> got.size() == 7 && checked.size() == 6);
        Thread.sleep(300);
        check(got.texts().equals(new TreeSet<>(List.of("plain", "commit 0", "commit 4", "commit 8", "later 2", "later 6", "later 10")))
            && got.once() && checked.once(), got + " and checked " + checked);
        c.shutdown();
        p.shutdown();
    }

    static void tags(String t) throws Exception {
        for (String tag : new String[]{"a", "b", "c", "a"}) stored(producer.send(new Message(t, tag, bytes("tag " + tag))));
        Got got = new Got();
        DefaultMQPushConsumer c = into(got, consumer("g-" + t, t, "b || c"));
        got.await(2);
        for (String tag : new String[]{"a", "b"}) producer.send(new Message(t, tag, bytes("later " + tag)));
        got.await(3);
        Thread.sleep(300);
        check(got.texts().equals(new TreeSet<>(List.of("tag b", "tag c", "later b"))), got);
        c.shutdown();
    }

    static void sql(String t) throws Exception {
        for (int i = 0; i < 6; i++) {
            Message m = new Message(t, i % 2 == 0 ? "even" : "odd", bytes("size " + i));
            m.putUserProperty("size", "" + i);
            m.putUserProperty("colour", i < 4 ? "red" : "blue");
            stored(producer.send(m));
        }
        DefaultMQPushConsumer c = consumer("g-" + t, null, null);
        c.subscribe(t, MessageSelector.bySql("(TAGS = 'even' AND size BETWEEN 1 AND 4) OR colour NOT IN ('red', 'green')"));
        Got got = new Got();
        into(got, c);
        got.await(3);
        check(got.texts().equals(new TreeSet<>(List.of("size 2", "size 4", "size 5"))), got);
        c.shutdown();
    }

    static void balance(String t) throws Exception {
        send(t, "first");
        Got a = new Got(), b = new Got();
        DefaultMQPushConsumer ca = into(a, consumer("g-" + t, t, "*")), cb = into(b, consumer("g-" + t, t, "*"));
        AtomicInteger sent = new AtomicInteger();
        await(() -> a + " and " + b, () -> {
            for (int i = 0; i < 24; i++) send(t, "m" + sent.incrementAndGet());
            Thread.sleep(100);
            return a.size() > 0 && b.size() > 0;
        });
        ca.shutdown();
        int before = sent.get();
        for (int i = 0; i < 24; i++) send(t, "m" + sent.incrementAndGet());
        await(() -> a + " and " + b, () -> {
            Set<String> all = a.texts();
            all.addAll(b.texts());
            return all.size() == sent.get() + 1;
        });
        check(b.size() >= sent.get() - before, "who stayed got " + b.size());
        cb.shutdown();
    }

    /** A group goes on where it stopped, whatever a new member says about where to begin. */
    static void goesOn(String t) throws Exception {
        for (int i = 0; i < 10; i++) send(t, "before " + i);
        Got first = new Got(), second = new Got();
        DefaultMQPushConsumer c = into(first, consumer("g-" + t, t, "*"));
        first.await(10);
        var offsets = c.getDefaultMQPushConsumerImpl().getOffsetStore(); // which learns of a message once its listener has returned
        await(() -> offsets.cloneOffsetTable(t), () -> offsets.cloneOffsetTable(t).values().stream()
            .mapToLong(o -> ((Number) o).longValue()).filter(o -> o > 0).sum() == 10);
        c.shutdown(); // its offsets leave with it
        for (int i = 0; i < 10; i++) send(t, "after " + i);
        c = into(second, consumer("g-" + t, t, "*"));
        second.await(10);
        check(second.texts().stream().allMatch(s -> s.startsWith("after")), second);
        c.shutdown();
    }

    static void broadcast(String t) throws Exception {
        send(t, "first");
        List<Got> gots = List.of(new Got(), new Got());
        List<DefaultMQPushConsumer> cs = new ArrayList<>();
        for (Got got : gots) {
            DefaultMQPushConsumer c = consumer("g-" + t, t, "*");
            c.setInstanceName(t + "-" + cs.size()); // by which it finds its offsets on this machine again
            set(c, "setMessageModel", "BROADCASTING");
            cs.add(into(got, c));
        }
        for (int i = 0; i < 10; i++) send(t, "all " + i);
        for (Got got : gots) got.await(11);
        for (DefaultMQPushConsumer c : cs) c.shutdown();
    }

    /** Calls a setter whose enumeration has moved between the versions of the client. */
    static void set(Object o, String setter, String value) throws Exception {
        for (java.lang.reflect.Method m : o.getClass().getMethods())
            if (m.getName().equals(setter))
                for (Object v : m.getParameterTypes()[0].getEnumConstants()) if (v.toString().equals(value)) m.invoke(o, v);
    }

    static void request(String t) throws Exception {
        send(t, "first");
        DefaultMQProducer replies = producer("replies", "replies"), asks = producer("asks", "asks");
        DefaultMQPushConsumer c = consumer("g-" + t, t, "*");
        c.registerMessageListener((MessageListenerConcurrently) (ms, ctx) -> {
            for (MessageExt m : ms) {
                if (m.getProperty(MessageConst.PROPERTY_MESSAGE_REPLY_TO_CLIENT) == null) continue;
                try {
                    replies.send(MessageUtil.createReplyMessage(m, bytes("re: " + text(m))));
                } catch (Exception e) { System.err.println(e); }
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        c.start();
        for (int i = 0; i < 3; i++) {
            CompletableFuture<Message> reply = new CompletableFuture<>();
            asks.request(new Message(t, bytes("question " + i)), (qs, m, arg) -> qs.get((Integer) arg % qs.size()), i, new RequestCallback() {
                public void onSuccess(Message m) { reply.complete(m); }
                public void onException(Throwable e) { reply.completeExceptionally(e); }
            }, 60_000);
            check(text(reply.get(65, TimeUnit.SECONDS)).equals("re: question " + i), reply);
        }
        // In 5.3.3 the synchronous form ends as soon as the question was sent, without the answer.
        if (Arrays.stream(RequestResponseFuture.class.getMethods()).noneMatch(m -> m.getName().equals("acquireCountDownLatch")))
            check(text(asks.request(new Message(t, bytes("synchronous")), 60_000)).equals("re: synchronous"), "the synchronous answer");
        c.shutdown();
        replies.shutdown();
        asks.shutdown();
    }

    static void retry(String t) throws Exception {
        String g = "g-" + t;
        send(t, "again");
        send(t, "hopeless");
        List<String> tries = Collections.synchronizedList(new ArrayList<>());
        DefaultMQPushConsumer c = consumer(g, t, "*");
        c.setMaxReconsumeTimes(2);
        c.registerMessageListener((MessageListenerConcurrently) (ms, ctx) -> {
            ctx.setDelayLevelWhenNextConsume(1);
            for (MessageExt m : ms) {
                tries.add(text(m) + " " + m.getReconsumeTimes() + " " + m.getTopic().equals(t));
                if (text(m).equals("hopeless") || m.getReconsumeTimes() == 0) return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        c.start();
        await(() -> tries, () -> {
            try { return !producer.fetchPublishMessageQueues("%DLQ%" + g).isEmpty(); } catch (MQClientException e) { return false; }
        });
        Got dead = new Got();
        DefaultMQPushConsumer d = into(dead, consumer("dead-" + t, "%DLQ%" + g, "*"));
        dead.await(1);
        check(dead.has("hopeless"), dead);
        List<String> sorted = new ArrayList<>(tries);
        Collections.sort(sorted);
        check(sorted.equals(List.of("again 0 true", "again 1 true", "hopeless 0 true", "hopeless 1 true", "hopeless 2 true")), tries);
        c.shutdown();
        d.shutdown();
    }

    /** Who consumes in order has a message again and again, and none behind it before; then it is a dead letter. */
    static void orderedRetry(String t) throws Exception {
        String g = "g-" + t;
        for (String s : new String[]{"bad", "good"}) stored(producer.send(new Message(t, bytes(s)), (qs, m, arg) -> qs.get(0), null));
        List<String> tries = Collections.synchronizedList(new ArrayList<>());
        DefaultMQPushConsumer c = consumer(g, t, "*");
        c.setMaxReconsumeTimes(2);
        c.setSuspendCurrentQueueTimeMillis(100);
        c.registerMessageListener((MessageListenerOrderly) (ms, ctx) -> {
            for (MessageExt m : ms) {
                tries.add(text(m));
                if (text(m).equals("bad")) return ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
            }
            return ConsumeOrderlyStatus.SUCCESS;
        });
        c.start();
        await(() -> tries, () -> tries.contains("good"));
        check(tries.equals(List.of("bad", "bad", "bad", "good")), tries);
        Got dead = new Got();
        DefaultMQPushConsumer d = into(dead, consumer("dead-" + t, "%DLQ%" + g, "*"));
        dead.await(1);
        c.shutdown();
        d.shutdown();
    }

    static void query(String t) throws Exception {
        List<SendResult> rs = new ArrayList<>();
        for (int i = 0; i < 5; i++) rs.add(stored(producer.send(new Message(t, "q", "key" + i + " common", bytes("q" + i)))));
        for (int i = 0; i < 5; i++) {
            check(text(producer.viewMessage(t, rs.get(i).getOffsetMsgId())).equals("q" + i), "by offset id " + i);
            check(text(producer.viewMessage(t, rs.get(i).getMsgId())).equals("q" + i), "by unique id " + i);
        }
        long now = System.currentTimeMillis();
        QueryResult q = producer.queryMessage(t, "common", 10, now - 60_000, now + 1000);
        check(q.getMessageList().size() == 5, "by the common key: " + q);
        q = producer.queryMessage(t, "key3", 10, now - 60_000, now + 1000);
        check(q.getMessageList().size() == 1 && text(q.getMessageList().get(0)).equals("q3"), "by a key: " + q);
        try {
            q = producer.queryMessage(t, "nothing", 10, now - 60_000, now + 1000);
            check(false, "by no key: " + q);
        } catch (MQClientException e) {
            check(e.getResponseCode() == 208, e); // NO_MESSAGE
        }
    }

    /** The client reports what it sent and consumed as messages, by whose keys it is found. */
    static void trace(String t) throws Exception {
        DefaultMQProducer p = new DefaultMQProducer("traced-" + run, null, true, null);
        begin(p);
        p.setInstanceName("traced-" + run);
        p.start();
        SendResult r = stored(p.send(new Message(t, "t", "traced", bytes("traced"))));
        DefaultMQPushConsumer c = new DefaultMQPushConsumer("g-" + t, null, new AllocateMessageQueueAveragely(), true, null);
        begin(c);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.subscribe(t, "*");
        Got got = new Got();
        into(got, c);
        got.await(1);
        Set<String> kinds = new TreeSet<>();
        await(() -> kinds, () -> {
            long now = System.currentTimeMillis();
            try {
                for (MessageExt m : producer.queryMessage("RMQ_SYS_TRACE_TOPIC", r.getMsgId(), 32, now - 60_000, now + 1000).getMessageList())
                    for (String s : text(m).split("\u0002")) if (s.contains(r.getMsgId())) kinds.add(s.split("\u0001")[0]);
            } catch (MQClientException e) { /* none yet */ }
            return kinds.contains("Pub") && kinds.contains("SubBefore");
        });
        c.shutdown();
        p.shutdown();
    }

    /** Clients of a namespace see its topics and groups alone, under their plain names, and what comes again too. */
    static void namespace(String t) throws Exception {
        send(t, "of nobody's namespace");
        List<Got> gots = List.of(new Got(), new Got());
        List<DefaultMQPushConsumer> cs = new ArrayList<>();
        for (int i = 0; i < 2; i++) {
            DefaultMQProducer p = new DefaultMQProducer("p-" + t);
            p.setNamespace("ns" + i + "-" + run);
            begin(p);
            p.setInstanceName("p-" + t + i);
            p.start();
            stored(p.send(new Message(t, bytes("in " + i))));
            p.shutdown();
            cs.add(inNamespace("ns" + i + "-" + run, t, gots.get(i)));
        }
        for (int i = 0; i < 2; i++) {
            gots.get(i).await(2);
            check(gots.get(i).texts().equals(new TreeSet<>(List.of("in " + i, "in " + i + " again"))), gots);
        }
        for (DefaultMQPushConsumer c : cs) c.shutdown();
        Got plain = new Got();
        DefaultMQPushConsumer c = into(plain, consumer("g-" + t, "ns1-" + run + "%" + t, "*"));
        plain.await(1);
        c.shutdown();
    }

    /** Consumes within a namespace, each message at its second try. */
    static DefaultMQPushConsumer inNamespace(String space, String t, Got got) throws Exception {
        DefaultMQPushConsumer c = consumer("g-" + t, null, null);
        c.setNamespace(space);
        c.subscribe(t, "*");
        c.registerMessageListener((MessageListenerConcurrently) (ms, ctx) -> {
            ctx.setDelayLevelWhenNextConsume(1);
            boolean first = ms.get(0).getReconsumeTimes() == 0;
            for (MessageExt m : ms) got.add(m.getTopic().equals(t) ? text(m) + (first ? "" : " again") : "of " + m.getTopic());
            return first ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        c.start();
        return c;
    }

    /** Clients of a unit tell brokers so with all that they send and consume. */
    static void unit(String t) throws Exception {
        DefaultMQProducer p = new DefaultMQProducer("unit-" + run);
        begin(p);
        p.setUnitName("u1");
        p.setUnitMode(true);
        p.start();
        for (int i = 0; i < 5; i++) stored(p.send(new Message(t, bytes("unit " + i))));
        Got got = new Got();
        DefaultMQPushConsumer c = consumer("g-" + t, t, "*");
        c.setUnitName("u1");
        c.setUnitMode(true);
        AtomicInteger again = new AtomicInteger();
        c.registerMessageListener((MessageListenerConcurrently) (ms, ctx) -> {
            ctx.setDelayLevelWhenNextConsume(1);
            for (MessageExt m : ms) {
                if (text(m).equals("unit 3") && m.getReconsumeTimes() == 0) return ConsumeConcurrentlyStatus.RECONSUME_LATER;
                again.addAndGet(m.getReconsumeTimes());
                got.add(m);
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        c.start();
        got.await(5);
        check(again.get() == 1, again + " came again");
        c.shutdown();
        p.shutdown();
    }

    /** What ORDER_TOPIC_CONFIG says of a topic is which queues producers see, whoever lives. */
    static void orderConf(String t) throws Exception {
        String broker = send(t, "first").getMessageQueue().getBrokerName();
        var api = factory().getMQClientAPIImpl();
        api.putKVConfigValue("ORDER_TOPIC_CONFIG", t, broker + ":1", 15_000);
        check((broker + ":1").equals(api.getKVConfigValue("ORDER_TOPIC_CONFIG", t, 15_000)), "the value put");
        DefaultMQProducer p = producer("order-conf", "order-conf");
        List<MessageQueue> qs = p.fetchPublishMessageQueues(t);
        check(qs.size() == 1 && qs.get(0).getBrokerName().equals(broker), qs);
        for (int i = 0; i < 4; i++) check(stored(p.send(new Message(t, bytes("o" + i)))).getMessageQueue().equals(qs.get(0)), qs);
        p.shutdown();
        api.deleteKVConfigValue("ORDER_TOPIC_CONFIG", t, 15_000);
    }

    static void litePull(String t) throws Exception {
        for (int i = 0; i < 10; i++) send(t, "l" + i);
        DefaultLitePullConsumer c = new DefaultLitePullConsumer("g-" + t);
        begin(c);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.subscribe(t, "*");
        c.start();
        Got got = new Got();
        await(() -> got, () -> { for (MessageExt m : c.poll(500)) got.add(m); return got.size() == 10; });
        check(got.once(), got);
        c.commitSync();
        long sum = 0;
        for (MessageQueue q : c.fetchMessageQueues(t)) sum += Math.max(0, c.committed(q));
        check(sum == 10, sum + " committed");
        c.shutdown();
    }

    static void assignedPull(String t) throws Exception {
        MessageQueue q = send(t, "p0").getMessageQueue();
        for (int i = 1; i < 10; i++) stored(producer.send(new Message(t, bytes("p" + i)), q));
        DefaultLitePullConsumer c = new DefaultLitePullConsumer("g-" + t);
        begin(c);
        c.setAutoCommit(false);
        c.start();
        c.assign(List.of(q));
        Got all = new Got(), again = new Got();
        await(() -> all, () -> { for (MessageExt m : c.poll(500)) all.add(m); return all.size() == 10; });
        c.seek(q, 6);
        await(() -> again, () -> { for (MessageExt m : c.poll(500)) again.add(m); return again.has("p9"); });
        check(again.texts().equals(new TreeSet<>(List.of("p6", "p7", "p8", "p9"))), again);
        check(c.offsetForTimestamp(q, 0L) == 0 && c.offsetForTimestamp(q, System.currentTimeMillis() + 60_000) >= 9, "offsets for times");
        c.shutdown();
    }

    static void createTopic(String t) throws Exception {
        java.lang.reflect.Method least = null; // 5.x wants attributes too
        for (java.lang.reflect.Method m : producer.getClass().getMethods())
            if (m.getName().equals("createTopic") && m.getParameterCount() >= 3 && m.getParameterTypes()[2] == int.class
                && (least == null || m.getParameterCount() < least.getParameterCount())) least = m;
        if (least.getParameterCount() == 3) least.invoke(producer, "TBW102", t, 2);
        else least.invoke(producer, "TBW102", t, 2, new HashMap<String, String>());
        await(() -> t, () -> {
            try { return producer.fetchPublishMessageQueues(t).size() % 2 == 0; } catch (MQClientException e) { return false; }
        });
        MessageQueue q = send(t, "x").getMessageQueue();
        check(producer.maxOffset(q) == 1 && producer.minOffset(q) == 0, "offsets");
        check(producer.earliestMsgStoreTime(q) > 0 && producer.searchOffset(q, 0) == 0, "times");
    }

    /** What is refused says why, by RocketMQ's codes. */
    static void refused(String t) throws Exception {
        DefaultMQProducer p = new DefaultMQProducer("refused-" + run);
        begin(p);
        p.setInstanceName("refused-" + run);
        p.setMaxMessageSize(16 << 20);
        p.setCompressMsgBodyOverHowmuch(32 << 20);
        p.start();
        MessageQueue q = send(t, "first").getMessageQueue();
        refuses(13, () -> p.send(new Message(t, new byte[(4 << 20) + 1]), q));
        refuses(1, () -> p.send(new Message(t, bytes("x")), new MessageQueue(t, q.getBrokerName(), 4711)));
        p.shutdown();
    }

    static void refuses(int code, Callable<SendResult> send) throws Exception {
        try {
            check(false, "not refused: " + send.call());
        } catch (MQBrokerException e) {
            check(e.getResponseCode() == code, "code " + e.getResponseCode() + ", not " + code + ": " + e.getErrorMessage());
        }
    }
}
