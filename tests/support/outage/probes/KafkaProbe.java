import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Uses Kafka's Java producer and a consumer group. A flow with "transactions" in its name commits each record. */
final class KafkaProbe extends Probe {
    private static final int PARTITIONS = 3;
    private static final int ABORT_EVERY = 5;

    private KafkaProducer<byte[], byte[]> producer;
    private boolean transactional;

    @Override
    void connect() {
        transactional = flow.contains("transactions");
        Map<String, Object> consumerConfig = new HashMap<>(Map.of("bootstrap.servers", List.of(addresses), "group.id", flow));
        Map<String, Object> producerConfig = new HashMap<>(Map.of("bootstrap.servers", List.of(addresses)));
        if (transactional) {
            consumerConfig.put("isolation.level", "read_committed");
            producerConfig.put("transactional.id", flow);
        }
        var consumer = new KafkaConsumer<>(consumerConfig, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(flow));
        new Thread(() -> {
            while (true) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> received(record.value()));
            }
        }).start();
        producer = new KafkaProducer<>(producerConfig, new ByteArraySerializer(), new ByteArraySerializer());
        if (transactional) {
            producer.initTransactions();
        }
    }

    private ProducerRecord<byte[], byte[]> record(int number) {
        return new ProducerRecord<>(flow, Math.floorMod(number, PARTITIONS), body(number % KEYS), body(number));
    }

    @Override
    void send(int number) {
        if (!transactional) {
            producer.send(record(number), (metadata, error) -> report(error == null ? "acked" : "failed", number, error == null ? "" : error));
            return;
        }
        try {
            if (number % ABORT_EVERY == 0) { // No "sent" event has a negative number, so its delivery fails the test.
                producer.beginTransaction();
                producer.send(record(-number));
                producer.flush();
                producer.abortTransaction();
            }
            producer.beginTransaction();
            producer.send(record(number));
            producer.commitTransaction();
            acked(number);
        } catch (KafkaException e) {
            System.err.println(e);
            producer.abortTransaction();
            throw e;
        }
    }
}
