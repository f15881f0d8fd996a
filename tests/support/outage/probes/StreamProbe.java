import com.rabbitmq.stream.Environment;
import com.rabbitmq.stream.Producer;
import java.util.Arrays;

/** Uses a stream with RabbitMQ's Java client for the stream protocol, which recovers its connections by itself. */
final class StreamProbe extends Probe {
    private Producer producer;

    @Override
    void connect() {
        String prefix = "rabbitmq-stream://" + USER + ":" + PASSWORD.replace(" ", "%20") + "@";
        Environment environment = Environment.builder().uris(Arrays.stream(addresses).map(address -> prefix + address).toList()).build();
        environment.streamCreator().stream(flow).create();
        environment.consumerBuilder().stream(flow).messageHandler((context, message) -> received(message.getBodyAsBinary())).build();
        producer = environment.producerBuilder().stream(flow).build();
    }

    @Override
    void send(int number) {
        producer.send(producer.messageBuilder().addData(body(number)).build(),
                status -> report(status.isConfirmed() ? "acked" : "failed", number, status.getCode()));
    }
}
