import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.producer.Producer;

/** Uses a FIFO topic with RocketMQ's gRPC client. Each key is a message group. */
final class GrpcProbe extends Probe {
    private final ClientServiceProvider provider = ClientServiceProvider.loadService();
    private Producer producer;

    @Override
    void connect() throws Exception {
        ClientConfiguration config = ClientConfiguration.newBuilder().setEndpoints(String.join(";", addresses)).build();
        provider.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(flow)
                .setSubscriptionExpressions(Map.of(flow, FilterExpression.SUB_ALL))
                .setMessageListener(message -> {
                    byte[] body = new byte[message.getBody().remaining()];
                    message.getBody().get(body);
                    received(body);
                    return ConsumeResult.SUCCESS;
                }).build();
        producer = provider.newProducerBuilder().setClientConfiguration(config).setTopics(flow).build();
    }

    @Override
    void send(int number) throws Exception {
        producer.send(provider.newMessageBuilder().setTopic(flow).setMessageGroup("key-" + number % KEYS).setBody(body(number)).build());
        acked(number);
    }
}
