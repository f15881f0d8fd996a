import java.util.List;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/** Uses RocketMQ's remoting client, 4.9 or 5. The flow's name ends in "ordered", "async" or "sync". */
final class RocketProbe extends Probe {
    private static final int BROKERS = 3;
    private static final int START_ATTEMPTS = 5;

    private DefaultMQProducer producer;

    @Override
    void connect() throws Exception {
        producer = new DefaultMQProducer(flow);
        producer.setNamesrvAddr(addresses[0]);
        producer.start();
        fetchRoute();
        addOtherNameServers(producer);

        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(flow);
        consumer.setNamesrvAddr(addresses[0]);
        consumer.subscribe(flow, "*");
        if (flow.endsWith("ordered")) {
            consumer.registerMessageListener((MessageListenerOrderly) (batch, context) -> {
                batch.forEach(message -> received(message.getBody()));
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
                batch.forEach(message -> received(message.getBody()));
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        }
        consumer.start();
        addOtherNameServers(consumer);
        if (flow.contains("rocket5")) {
            RocketRequests.watch(producer, () -> report("abandoned", 0, "producer"));
            RocketRequests.watch(consumer, () -> report("abandoned", 0, "consumer"));
        }
    }

    /** Retries, because the first request can time out while a busy machine loads the client's classes. */
    private void fetchRoute() throws MQClientException {
        for (int attempt = 1; ; attempt++) {
            try {
                producer.fetchPublishMessageQueues(flow);
                return;
            } catch (MQClientException e) {
                if (attempt == START_ATTEMPTS) {
                    throw e;
                }
            }
        }
    }

    /** Completes the list of a client that is connected to the first NameServer, which it then uses until it fails. */
    private void addOtherNameServers(ClientConfig client) {
        MQClientManager.getInstance().getOrCreateMQClientInstance(client).getMQClientAPIImpl()
                .updateNameServerAddressList(String.join(";", addresses));
    }

    /** Spreads the keys over the brokers. The list contains the queues of one broker after those of another. */
    private static MessageQueue queueOf(List<MessageQueue> queues, int key) {
        return queues.get(key % BROKERS * queues.size() / BROKERS + key / BROKERS);
    }

    private void completed(int number, SendResult result) {
        report(result.getSendStatus() == SendStatus.SEND_OK ? "acked" : "failed", number, result.getSendStatus());
    }

    @Override
    void send(int number) throws Exception {
        Message message = new Message(flow, body(number));
        if (flow.endsWith("ordered")) {
            completed(number, producer.send(message, (queues, unused, argument) -> queueOf(queues, number % KEYS), null));
        } else if (flow.endsWith("async")) {
            producer.send(message, new SendCallback() {
                @Override
                public void onSuccess(SendResult result) {
                    completed(number, result);
                }

                @Override
                public void onException(Throwable error) {
                    report("failed", number, error);
                }
            });
        } else {
            completed(number, producer.send(message));
        }
    }
}
