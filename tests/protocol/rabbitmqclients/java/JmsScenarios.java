import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import java.util.List;
import java.util.Map;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Scenarios for Qpid JMS. The test declares the quorum queues "orders" and "retries". */
final class JmsScenarios extends Scenarios {
    public static void main(String[] args) throws Exception {
        run(Map.of(
                "order", JmsScenarios::order,
                "message-types", JmsScenarios::messageTypes,
                "redelivery", JmsScenarios::redelivery,
                "receive-no-wait", JmsScenarios::receiveNoWait,
                "rpc", JmsScenarios::rpc,
                "topic", JmsScenarios::topic,
                "refusals", JmsScenarios::refusals,
                "recovery", JmsScenarios::recovery,
                "tls", JmsScenarios::tls));
    }

    private static String uri(int node) {
        return "amqp://" + host(node) + ":5672?amqp.vhost=vhost:" + VHOST;
    }

    private static Connection connect(int node) throws JMSException {
        Connection connection = new JmsConnectionFactory(uri(node)).createConnection("guest", "guest");
        connection.start();
        return connection;
    }

    private static Session session(int node) throws JMSException {
        return connect(node).createSession();
    }

    private static void send(Session session, String address, List<String> bodies) throws JMSException {
        try (MessageProducer producer = session.createProducer(session.createQueue(address))) {
            for (String body : bodies) {
                producer.send(session.createTextMessage(body));
            }
        }
    }

    private static MessageConsumer consumer(Session session, String address) throws JMSException {
        return session.createConsumer(session.createQueue(address));
    }

    private static Message receive(MessageConsumer consumer) throws JMSException {
        Message message = consumer.receive(TIMEOUT_MS);
        check(message != null, "timed out waiting for a message");
        return message;
    }

    private static void order(String name) throws Exception {
        MessageConsumer consumer = consumer(session(2), "/queues/orders");
        send(session(1), "/queues/orders", numbers(0, 200));
        for (String body : numbers(0, 200)) {
            equal(body, receive(consumer).getBody(String.class));
        }
    }

    /** A plain name is an address of version 1, which declares the queue. */
    private static void messageTypes(String name) throws Exception {
        Session session = session(1);
        MessageProducer producer = session.createProducer(session.createQueue(name));
        MapMessage map = session.createMapMessage();
        map.setLong("total", 42);
        map.setJMSCorrelationID("correlation");
        map.setJMSType("type");
        map.setDoubleProperty("rate", 1.5);
        producer.send(map);
        BytesMessage binary = session.createBytesMessage();
        binary.writeBytes(new byte[300_000]);
        producer.send(binary);

        MessageConsumer consumer = consumer(session(2), name);
        MapMessage got = (MapMessage) receive(consumer);
        equal(List.of(42L, map.getJMSMessageID(), "correlation", "type", 1.5), List.of(got.getLong("total"),
                got.getJMSMessageID(), got.getJMSCorrelationID(), got.getJMSType(), got.getDoubleProperty("rate")));
        equal(new byte[300_000], receive(consumer).getBody(byte[].class));
    }

    private static void redelivery(String name) throws Exception {
        send(session(1), "/queues/retries", List.of("body"));
        try (Connection connection = connect(2)) {
            Message unacknowledged = receive(consumer(connection.createSession(Session.CLIENT_ACKNOWLEDGE), "/queues/retries"));
            equal(false, unacknowledged.getJMSRedelivered());
        }
        Message again = receive(consumer(session(0), "/queues/retries"));
        equal(List.of("body", true), List.of(again.getBody(String.class), again.getJMSRedelivered()));
    }

    /** Without prefetch, the client grants one credit for each call, and drains it if there is no message. */
    private static void receiveNoWait(String name) throws Exception {
        JMSContext context = new JmsConnectionFactory(uri(2) + "&jms.prefetchPolicy.all=0").createContext("guest", "guest");
        var consumer = context.createConsumer(context.createQueue(name));
        equal(null, consumer.receiveNoWait());
        send(session(1), name, numbers(0, 3));
        for (String body : numbers(0, 3)) {
            equal(body, consumer.receiveBodyNoWait(String.class));
        }
        equal(null, consumer.receiveNoWait());
    }

    /** The responder has no fixed destination, so it uses the anonymous relay. */
    private static void rpc(String name) throws Exception {
        Session requester = session(1);
        TemporaryQueue replies = requester.createTemporaryQueue();
        Message request = requester.createTextMessage("ping");
        request.setJMSReplyTo(replies);
        requester.createProducer(requester.createQueue(name)).send(request);

        Session responder = session(2);
        Message received = receive(consumer(responder, name));
        responder.createProducer(null).send(received.getJMSReplyTo(), responder.createTextMessage("pong"));
        try (MessageConsumer consumer = requester.createConsumer(replies)) {
            equal("pong", receive(consumer).getBody(String.class));
        }
        replies.delete();
    }

    private static void topic(String name) throws Exception {
        Session session = session(2);
        MessageConsumer subscriber = session.createConsumer(session.createTopic("/topic/prices.*"));
        Session publisher = session(1);
        publisher.createProducer(publisher.createTopic("/topic/prices.eu")).send(publisher.createTextMessage("body"));
        equal("body", receive(subscriber).getBody(String.class));
    }

    private static void refusals(String name) throws Exception {
        Session session = session(1);
        Queue missing = session.createQueue("/queues/missing");
        fails(InvalidDestinationException.class, () -> session.createConsumer(missing));
        fails(InvalidDestinationException.class, () -> session.createProducer(missing));
        fails(JMSException.class, () -> connect(1).createSession(Session.SESSION_TRANSACTED));
        send(session, name, List.of("the session still works"));
    }

    private static void recovery(String name) throws Exception {
        JmsConnectionFactory factory = new JmsConnectionFactory("failover:(" + uri(1) + "," + uri(2) + ")");
        Connection connection = factory.createConnection(VHOST, "guest");
        connection.start();
        Session session = connection.createSession();
        MessageConsumer consumer = consumer(session, name);
        closeConnections(1);
        send(session, name, List.of("after"));
        equal("after", receive(consumer).getBody(String.class));
    }

    private static void tls(String name) throws Exception {
        JmsConnectionFactory factory = new JmsConnectionFactory(uri(1).replace("amqp:", "amqps:").replace(":5672", ":5671"));
        factory.setSslContext(sslContext());
        Connection connection = factory.createConnection("guest", "guest");
        connection.start();
        Session session = connection.createSession();
        send(session, name, List.of("body"));
        equal("body", receive(consumer(session, name)).getBody(String.class));
    }
}
