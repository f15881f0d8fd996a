import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;

/**
 * Produces and consumes every kind of message with the client's default settings: Workload NAMESERVERS TOPIC...
 * A topic's name selects the kind. A message's body is its sequence number within the topic.
 *
 * It prints "EVENT NAME NUMBER DETAIL" for each event; see ledger_test.go. It reads the commands
 * "pause TOPIC", "resume TOPIC" and "nameservers ADDRESSES", and exits at the end of its input.
 */
public class Workload {
    static final int KEYS = 7;
    static final long SEND_INTERVAL_MS = 250;
    // These delays exceed the route cache's 30 s, so the old broker has such messages after its last send.
    static final int ONE_MINUTE_LEVEL = 5;
    static final long TIMER_MS = 60_000;
    static final long TRANSACTION_MS = 45_000;
    // Ordered consumers lag behind on the old broker, so that a key that moves to another queue overtakes them.
    static final long OLD_BROKER_LAG_MS = 5_000;
    // The consumers start later, and therefore learn of each new route after the producer does.
    static final long CONSUMER_START_MS = 5_000;

    static final Set<String> paused = ConcurrentHashMap.newKeySet();
    static final TransactionMQProducer producer = new TransactionMQProducer("producers");

    public static void main(String[] args) throws Exception {
        producer.setNamesrvAddr(args[0]);
        producer.setInstanceName("producer");
        producer.setTransactionListener(new Transactions());
        producer.start();
        Thread.sleep(CONSUMER_START_MS);
        DefaultMQPushConsumer consumer = consume(args[0], "broadcast", "plain");
        List<DefaultMQPushConsumer> groups = new ArrayList<>();
        for (int i = 1; i < args.length; i++) groups.add(consume(args[0], args[i], args[i]));
        awaitQueues(consumer, "plain");
        for (DefaultMQPushConsumer group : groups) awaitQueues(group, group.getConsumerGroup());
        for (int i = 1; i < args.length; i++) {
            String topic = args[i];
            new Thread(() -> produce(topic)).start();
        }
        for (Scanner in = new Scanner(System.in); in.hasNext(); ) {
            String command = in.next(), argument = in.next();
            switch (command) {
                case "pause" -> paused.add(argument);
                case "resume" -> paused.remove(argument);
                case "nameservers" -> {
                    setNameServers(producer, argument);
                    setNameServers(consumer, argument); // all consumers share one client instance
                }
                default -> throw new IllegalArgumentException("unknown command " + command);
            }
        }
        Runtime.getRuntime().halt(0);
    }

    /** Waits until a new consumer has its queues, because it may skip the messages that were sent earlier. */
    @SuppressWarnings("deprecation") // the client has no other way to list a push consumer's queues
    static void awaitQueues(DefaultMQPushConsumer consumer, String topic) throws Exception {
        Set<MessageQueue> queues = Set.copyOf(consumer.fetchSubscribeMessageQueues(topic));
        var assigned = consumer.getDefaultMQPushConsumerImpl().getRebalanceImpl().getProcessQueueTable();
        while (!assigned.keySet().containsAll(queues)) Thread.sleep(SEND_INTERVAL_MS);
    }

    /** Does what a client does when its address server returns a new list. */
    static void setNameServers(ClientConfig client, String addresses) {
        MQClientManager.getInstance().getOrCreateMQClientInstance(client)
            .getMQClientAPIImpl().updateNameServerAddressList(addresses);
    }

    static void report(String event, String name, int number, Object detail) {
        System.out.println(event + " " + name + " " + number + " " + detail.toString().replace('\n', ' '));
    }

    static int number(Message message) {
        return Integer.parseInt(new String(message.getBody(), StandardCharsets.UTF_8));
    }

    static void produce(String topic) {
        for (int n = 0; ; n++) {
            try {
                Thread.sleep(SEND_INTERVAL_MS);
                if (paused.contains(topic)) report("paused", topic, n, "-");
                while (paused.contains(topic)) Thread.sleep(SEND_INTERVAL_MS);
                SendResult result = send(topic, n);
                if (result.getSendStatus() != SendStatus.SEND_OK) throw new IllegalStateException(result.toString());
                boolean aborted = topic.equals("transaction") && outcome(n) == LocalTransactionState.ROLLBACK_MESSAGE;
                report(aborted ? "aborted" : "sent", topic, n, result.getMessageQueue().getBrokerName());
            } catch (Exception e) {
                report("failed", topic, n, e);
            }
        }
    }

    static SendResult send(String topic, int n) throws Exception {
        Message message = new Message(topic, Integer.toString(n).getBytes(StandardCharsets.UTF_8));
        switch (topic) {
            case "ordered", "ordered-paused" -> {
                return producer.send(message, (queues, m, key) -> queues.get((int) key % queues.size()), n % KEYS);
            }
            case "transaction" -> {
                message.putUserProperty("decided", Long.toString(System.currentTimeMillis() + TRANSACTION_MS));
                return producer.sendMessageInTransaction(message, null);
            }
            case "delayed" -> message.setDelayTimeLevel(ONE_MINUTE_LEVEL);
            case "timer" -> message.setDelayTimeMs(TIMER_MS);
            default -> { }
        }
        return producer.send(message);
    }

    static LocalTransactionState outcome(int n) {
        return n % 5 == 0 ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.COMMIT_MESSAGE;
    }

    /** Leaves a third of the transactions open until a status check after TRANSACTION_MS. */
    static class Transactions implements TransactionListener {
        @Override
        public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
            return number(message) % 3 == 0 ? LocalTransactionState.UNKNOW : outcome(number(message));
        }

        @Override
        public LocalTransactionState checkLocalTransaction(MessageExt message) {
            boolean decided = System.currentTimeMillis() >= Long.parseLong(message.getUserProperty("decided"));
            return decided ? outcome(number(message)) : LocalTransactionState.UNKNOW;
        }
    }

    static DefaultMQPushConsumer consume(String nameServers, String group, String topic) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(nameServers);
        consumer.setInstanceName("consumers");
        consumer.setConsumeThreadMin(2);
        if (group.equals("broadcast")) consumer.setMessageModel(MessageModel.BROADCASTING);
        consumer.subscribe(topic, "*");
        if (topic.startsWith("ordered")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                MessageQueue queue = context.getMessageQueue();
                long age = System.currentTimeMillis() - messages.get(0).getBornTimestamp();
                if (queue.getBrokerName().equals("broker-a") && age < OLD_BROKER_LAG_MS) {
                    return ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
                }
                report("received", group, number(messages.get(0)), queue.getBrokerName() + "/" + queue.getQueueId());
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                MessageExt message = messages.get(0);
                if (topic.equals("retry") && message.getReconsumeTimes() < 2) {
                    return ConsumeConcurrentlyStatus.RECONSUME_LATER;
                }
                report("received", group, number(message), context.getMessageQueue().getBrokerName());
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        }
        consumer.start();
        return consumer;
    }
}
