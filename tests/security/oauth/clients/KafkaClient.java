import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces and consumes until it is killed. Arguments: HOST TOKEN_URL CLIENT_ID SECRET TOPIC. */
public class KafkaClient {
    public static void main(String[] args) throws Exception {
        String oauth = "org.apache.kafka.common.security.oauthbearer.";
        String topic = args[4];
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", args[1]);
        Properties p = new Properties();
        p.put("bootstrap.servers", args[0] + ":9092");
        p.put("security.protocol", "SASL_PLAINTEXT");
        p.put("sasl.mechanism", "OAUTHBEARER");
        p.put("sasl.login.callback.handler.class", oauth + "OAuthBearerLoginCallbackHandler");
        p.put("sasl.oauthbearer.token.endpoint.url", args[1]);
        p.put("sasl.jaas.config",
            oauth + "OAuthBearerLoginModule required clientId=\"" + args[2] + "\" clientSecret=\"" + args[3] + "\";");
        p.put("group.id", topic);
        p.put("auto.offset.reset", "earliest");

        try (var producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer());
             var consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) {
                producer.send(new ProducerRecord<>(topic, "message")).get();
                while (consumer.poll(Duration.ofSeconds(1)).isEmpty()) {}
                consumer.commitSync();
                System.out.println("round trip");
                Thread.sleep(200);
            }
        }
    }
}
