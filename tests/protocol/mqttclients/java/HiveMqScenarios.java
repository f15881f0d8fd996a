import static com.hivemq.client.mqtt.MqttGlobalPublishFilter.ALL;
import static com.hivemq.client.mqtt.datatypes.MqttQos.AT_LEAST_ONCE;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import com.hivemq.client.mqtt.MqttClient;
import com.hivemq.client.mqtt.MqttClientBuilder;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt3.Mqtt3BlockingClient;
import com.hivemq.client.mqtt.mqtt5.Mqtt5AsyncClient;
import com.hivemq.client.mqtt.mqtt5.message.connect.Mqtt5Connect;
import com.hivemq.client.mqtt.mqtt5.message.disconnect.Mqtt5DisconnectReasonCode;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5PublishResult;
import java.io.FileInputStream;
import java.io.InputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import javax.net.ssl.TrustManagerFactory;

/** Scenarios for HiveMQ's client, which validates every packet strictly. ../doc.go describes the environment. */
class HiveMqScenarios {
    static final String[] HOSTS = System.getenv("HOSTS").split(",");
    static final String USER = System.getenv("MQTT_USER");
    static final byte[] PASSWORD = "guest".getBytes(UTF_8);
    static final int TIMEOUT = Integer.parseInt(System.getenv("TIMEOUT_SECONDS"));
    static final List<String> NUMBERS = IntStream.range(10, 40).mapToObj(String::valueOf).toList();
    static final AtomicInteger CONNECTIONS = new AtomicInteger();

    /** A scenario uses its name for its topics. */
    interface Scenario {
        void run(String name) throws Exception;
    }

    public static void main(String[] args) {
        Map<String, Scenario> scenarios = Map.ofEntries(
            Map.entry("qos-0", name -> qos(name, MqttQos.AT_MOST_ONCE)),
            Map.entry("qos-1", name -> qos(name, AT_LEAST_ONCE)),
            Map.entry("qos-2", name -> qos(name, MqttQos.EXACTLY_ONCE)),
            Map.entry("v3-qos-1", name -> version3(name, AT_LEAST_ONCE)),
            Map.entry("v3-qos-2", name -> version3(name, MqttQos.EXACTLY_ONCE)),
            Map.entry("persistent-session", HiveMqScenarios::persistentSession),
            Map.entry("retained", name -> retained(name, "lamp")),
            Map.entry("retained-wildcard", name -> retained(name, "#")),
            Map.entry("will", HiveMqScenarios::will),
            Map.entry("shared-subscription", HiveMqScenarios::sharedSubscription),
            Map.entry("request-response", HiveMqScenarios::requestResponse),
            Map.entry("tls", name -> echo(name, withTls(builder(8883)))),
            Map.entry("websocket", name -> echo(name, withWebSocket(builder(15675)))),
            Map.entry("secure-websocket", name -> echo(name, withTls(withWebSocket(builder(15676))))));
        new TreeMap<>(scenarios).forEach(HiveMqScenarios::report);
        System.exit(0);
    }

    static void report(String name, Scenario scenario) {
        try {
            scenario.run(name);
            System.out.println("PASS " + name);
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.out.println("FAIL " + name + " " + failure);
        }
    }

    static void equal(Object got, Object want) {
        if (!want.equals(got)) {
            throw new AssertionError("got " + got + ", want " + want);
        }
    }

    /** Returns a builder for a connection to the next node. */
    static MqttClientBuilder builder(int port) {
        return MqttClient.builder().transportConfig().serverHost(HOSTS[CONNECTIONS.getAndIncrement() % HOSTS.length]).serverPort(port)
            .socketConnectTimeout(TIMEOUT, SECONDS).mqttConnectTimeout(TIMEOUT, SECONDS).applyTransportConfig();
    }

    static MqttClientBuilder withWebSocket(MqttClientBuilder builder) {
        return builder.transportConfig().webSocketConfig().serverPath("ws").handshakeTimeout(TIMEOUT, SECONDS)
            .applyWebSocketConfig().applyTransportConfig();
    }

    static MqttClientBuilder withTls(MqttClientBuilder builder) throws Exception {
        KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (InputStream file = new FileInputStream(System.getenv("CA_FILE"))) {
            store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(file));
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(store);
        return builder.transportConfig().sslConfig().trustManagerFactory(trust).handshakeTimeout(TIMEOUT, SECONDS)
            .applySslConfig().applyTransportConfig();
    }

    /** An MQTT 5.0 connection whose methods wait for the server's response. */
    static final class Client {
        final Mqtt5AsyncClient mqtt;
        final BlockingQueue<Mqtt5Publish> inbox = new LinkedBlockingQueue<>();
        final boolean sessionPresent;

        Client() throws Exception {
            this(builder(1883), Mqtt5Connect.builder().build());
        }

        Client(MqttClientBuilder builder, Mqtt5Connect connect) throws Exception {
            mqtt = builder.useMqttVersion5().simpleAuth().username(USER).password(PASSWORD).applySimpleAuth().buildAsync();
            mqtt.publishes(ALL, inbox::add);
            sessionPresent = mqtt.connect(connect).get(TIMEOUT, SECONDS).isSessionPresent();
        }

        Client subscribe(String filter, MqttQos qos) throws Exception {
            var suback = mqtt.subscribeWith().topicFilter(filter).qos(qos).send().get(TIMEOUT, SECONDS);
            equal(suback.getReasonCodes().get(0).getCode(), qos.getCode());
            return this;
        }

        void publish(Mqtt5Publish template, List<String> payloads) throws Exception {
            List<CompletableFuture<Mqtt5PublishResult>> results =
                payloads.stream().map(payload -> mqtt.publish(template.extend().payload(payload.getBytes(UTF_8)).build())).toList();
            for (var result : results) {
                equal(result.get(TIMEOUT, SECONDS).getError().isPresent(), false);
            }
        }

        /** Checks the payloads of the next messages, and returns the last message. */
        Mqtt5Publish expect(List<String> payloads) throws InterruptedException {
            Mqtt5Publish last = null;
            for (String want : payloads) {
                last = inbox.poll(TIMEOUT, SECONDS);
                equal(last == null ? "no message" : new String(last.getPayloadAsBytes(), UTF_8), want);
            }
            return last;
        }
    }

    static Mqtt5Publish to(String topic) {
        return Mqtt5Publish.builder().topic(topic).qos(AT_LEAST_ONCE).build();
    }

    static void qos(String name, MqttQos qos) throws Exception {
        Client subscriber = new Client().subscribe(name + "/+", qos);
        new Client().publish(to(name + "/a").extend().qos(qos).build(), NUMBERS);
        equal(subscriber.expect(NUMBERS).getQos(), qos);
    }

    static void version3(String name, MqttQos qos) throws Exception {
        Mqtt3BlockingClient client =
            builder(1883).useMqttVersion3().simpleAuth().username(USER).password(PASSWORD).applySimpleAuth().buildBlocking();
        client.connect();
        try (var inbox = client.publishes(ALL)) {
            equal(client.subscribeWith().topicFilter(name).qos(qos).send().getReturnCodes().get(0).getCode(), qos.getCode());
            client.publishWith().topic(name).qos(qos).send();
            equal(inbox.receive(TIMEOUT, SECONDS).orElseThrow().getQos(), qos);
        }
    }

    static void persistentSession(String name) throws Exception {
        Mqtt5Connect resume = Mqtt5Connect.builder().cleanStart(false).sessionExpiryInterval(3600).build();
        Client first = new Client(builder(1883).identifier(name), resume).subscribe(name, AT_LEAST_ONCE);
        first.mqtt.disconnect().get(TIMEOUT, SECONDS);
        new Client().publish(to(name), NUMBERS);
        Client second = new Client(builder(1883).identifier(name), resume);
        equal(List.of(first.sessionPresent, second.sessionPresent), List.of(false, true));
        second.expect(NUMBERS);
    }

    static void retained(String name, String level) throws Exception {
        new Client().publish(to(name + "/lamp").extend().retain(true).build(), List.of("off", "on"));
        equal(new Client().subscribe(name + "/" + level, AT_LEAST_ONCE).expect(List.of("on")).isRetain(), true);
    }

    static void will(String name) throws Exception {
        Client watcher = new Client().subscribe(name, AT_LEAST_ONCE);
        Mqtt5Publish will = to(name).extend().payload("offline".getBytes(UTF_8)).contentType("text/plain").build();
        new Client(builder(1883), Mqtt5Connect.builder().willPublish(will).build())
            .mqtt.disconnectWith().reasonCode(Mqtt5DisconnectReasonCode.DISCONNECT_WITH_WILL_MESSAGE).send();
        equal(watcher.expect(List.of("offline")).getContentType(), will.getContentType());
    }

    /** The client passes a message to the callback of a subscription by its subscription identifier. */
    static void sharedSubscription(String name) throws Exception {
        BlockingQueue<String> inbox = new LinkedBlockingQueue<>();
        for (int i = 0; i < 2; i++) {
            new Client().mqtt.subscribeWith().topicFilter("$share/workers/" + name).qos(AT_LEAST_ONCE)
                .callback(message -> inbox.add(new String(message.getPayloadAsBytes(), UTF_8))).send().get(TIMEOUT, SECONDS);
        }
        new Client().publish(to(name), NUMBERS);
        List<String> got = new ArrayList<>();
        while (got.size() < NUMBERS.size()) {
            String next = inbox.poll(TIMEOUT, SECONDS);
            equal(next != null, true);
            got.add(next);
        }
        equal(got.stream().sorted().toList(), NUMBERS);
    }

    static void requestResponse(String name) throws Exception {
        Client service = new Client().subscribe(name, AT_LEAST_ONCE);
        Client caller = new Client().subscribe(name + "/reply", AT_LEAST_ONCE);
        Mqtt5Publish sent = to(name).extend().responseTopic(name + "/reply").correlationData(new byte[] {0, -1}).build();
        caller.publish(sent, List.of("ping"));
        Mqtt5Publish request = service.expect(List.of("ping"));
        service.publish(to(request.getResponseTopic().orElseThrow().toString()).extend()
            .correlationData(request.getCorrelationData().orElseThrow()).build(), List.of("pong"));
        equal(caller.expect(List.of("pong")).getCorrelationData(), sent.getCorrelationData());
    }

    static void echo(String name, MqttClientBuilder builder) throws Exception {
        Client client = new Client(builder, Mqtt5Connect.builder().build()).subscribe(name, AT_LEAST_ONCE);
        List<String> payloads = List.of("small", "large".repeat(20_000));
        client.publish(to(name), payloads);
        client.expect(payloads);
    }
}
