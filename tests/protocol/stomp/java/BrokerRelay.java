import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.springframework.messaging.Message;
import org.springframework.messaging.converter.StringMessageConverter;
import org.springframework.messaging.simp.SimpMessagingTemplate;
import org.springframework.messaging.simp.broker.BrokerAvailabilityEvent;
import org.springframework.messaging.simp.stomp.StompBrokerRelayMessageHandler;
import org.springframework.messaging.simp.stomp.StompCommand;
import org.springframework.messaging.simp.stomp.StompHeaderAccessor;
import org.springframework.messaging.support.ExecutorSubscribableChannel;
import org.springframework.messaging.support.MessageBuilder;

/**
 * Runs the relay that enableStompBrokerRelay creates. The program takes the place of the application and of a browser's
 * WebSocket session. ../doc.go describes the environment.
 */
public final class BrokerRelay {
    private static final long TIMEOUT_SECONDS = 60;

    private final ExecutorSubscribableChannel fromBrowser = new ExecutorSubscribableChannel();
    private final BlockingQueue<Message<?>> toBrowser = new LinkedBlockingQueue<>();

    public static void main(String[] arguments) {
        try {
            new BrokerRelay().run();
            System.exit(0);
        } catch (Exception | AssertionError e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    private void run() throws InterruptedException {
        String vhost = System.getenv("VHOST");
        var fromApplication = new ExecutorSubscribableChannel();
        var relay = new StompBrokerRelayMessageHandler(fromBrowser, (message, timeout) -> toBrowser.add(message),
                fromApplication, List.of("/topic", "/queue"));
        relay.setRelayHost(System.getenv("HOSTS").split(",")[0]);
        relay.setVirtualHost(vhost);
        relay.setSystemLogin(vhost);
        relay.setSystemPasscode("secret");
        relay.setClientLogin(vhost);
        relay.setClientPasscode("secret");
        relay.setSystemHeartbeatSendInterval(TimeUnit.SECONDS.toMillis(TIMEOUT_SECONDS)); // the machine may stall
        var available = new CountDownLatch(1);
        relay.setApplicationEventPublisher(event -> {
            if (event instanceof BrokerAvailabilityEvent e && e.isBrokerAvailable()) {
                available.countDown();
            }
        });
        relay.start();
        check(available.await(TIMEOUT_SECONDS, TimeUnit.SECONDS), "the system session did not connect");

        send(StompCommand.CONNECT, "", "accept-version", "1.1,1.2", "heart-beat", "0,0");
        expect(StompCommand.CONNECTED, "");
        send(StompCommand.SUBSCRIBE, "", "destination", "/topic/prices.*", "id", "prices", "receipt", "1");
        expect(StompCommand.RECEIPT, "");
        var template = new SimpMessagingTemplate(fromApplication);
        template.setMessageConverter(new StringMessageConverter());
        template.convertAndSend("/topic/prices.tea", "3 EUR");
        check("prices".equals(expect(StompCommand.MESSAGE, "3 EUR").getSubscriptionId()), "wrong subscription");

        // A destination under /user becomes a queue for the session.
        send(StompCommand.SUBSCRIBE, "", "destination", "/queue/replies-user1", "id", "own", "ack", "client", "receipt", "2");
        expect(StompCommand.RECEIPT, "");
        send(StompCommand.SEND, "hello", "destination", "/queue/replies-user1", "note", "a:b");
        StompHeaderAccessor message = expect(StompCommand.MESSAGE, "hello");
        check("a:b".equals(message.getFirstNativeHeader("note")), "wrong header");
        send(StompCommand.ACK, "", "id", message.getAck(), "receipt", "3");
        expect(StompCommand.RECEIPT, "");
        send(StompCommand.DISCONNECT, "", "receipt", "4");
        expect(StompCommand.RECEIPT, "");
    }

    private void send(StompCommand command, String body, String... headers) {
        StompHeaderAccessor accessor = StompHeaderAccessor.create(command);
        accessor.setSessionId("1");
        for (int i = 0; i < headers.length; i += 2) {
            if (headers[i].equals("destination")) {
                accessor.setDestination(headers[i + 1]);
            } else {
                accessor.setNativeHeader(headers[i], headers[i + 1]);
            }
        }
        accessor.setLeaveMutable(true);
        fromBrowser.send(MessageBuilder.createMessage(body.getBytes(StandardCharsets.UTF_8), accessor.getMessageHeaders()));
    }

    private StompHeaderAccessor expect(StompCommand command, String body) throws InterruptedException {
        Message<?> message = toBrowser.poll(TIMEOUT_SECONDS, TimeUnit.SECONDS);
        check(message != null, "timed out waiting for " + command);
        StompHeaderAccessor headers = StompHeaderAccessor.wrap(message);
        String text = new String((byte[]) message.getPayload(), StandardCharsets.UTF_8);
        check(headers.getCommand() == command && text.equals(body), "got " + headers + " " + text + ", want " + command);
        return headers;
    }

    private static void check(boolean condition, String failure) {
        if (!condition) {
            throw new AssertionError(failure);
        }
    }
}
