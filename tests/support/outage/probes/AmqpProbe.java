import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.MessageProperties;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;

/** Uses a durable queue with RabbitMQ's Java client, which recovers its connections by itself. */
final class AmqpProbe extends Probe {
    private Channel publisher;

    /** Connects to the first address. After a failure, the client chooses among all of them. */
    private Channel open() throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUsername(USER);
        factory.setPassword(PASSWORD);
        List<Address> all = Arrays.stream(addresses).map(Address::parseAddress).toList();
        AtomicBoolean first = new AtomicBoolean(true);
        return factory.newConnection(() -> first.getAndSet(false) ? all.subList(0, 1) : all).createChannel();
    }

    @Override
    void connect() throws Exception {
        Channel consumer = open();
        consumer.queueDeclare(flow, true, false, false, flow.contains("quorum") ? Map.of("x-queue-type", "quorum") : null);
        consumer.basicConsume(flow, false, (tag, delivery) -> {
            received(delivery.getBody());
            consumer.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
        }, tag -> System.err.println("the broker canceled the consumer of " + flow));
        publisher = open();
        publisher.confirmSelect();
    }

    @Override
    void send(int number) throws Exception {
        // Recovery replaces the channel and its sequence numbers. If that happens here, waitForConfirms proves nothing.
        long sequence = publisher.getNextPublishSeqNo();
        publisher.basicPublish("", flow, MessageProperties.PERSISTENT_BASIC, body(number));
        if (sequence > 0 && publisher.waitForConfirms() && publisher.getNextPublishSeqNo() == sequence + 1) {
            acked(number);
        } else {
            report("failed", number, "not confirmed");
        }
    }
}
