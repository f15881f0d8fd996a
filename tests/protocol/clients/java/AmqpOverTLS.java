import com.rabbitmq.client.*;

/** Connects N times over TLS, with each way that the client has to read, and gets a message each time. */
public class AmqpOverTLS {
    @SuppressWarnings("deprecation") // applications still use NIO
    public static void main(String[] args) throws Exception {
        int n = Integer.parseInt(args[1]);
        for (String way : new String[] {"sockets", "nio"}) {
            ConnectionFactory f = new ConnectionFactory();
            f.setHost(args[0]);
            f.useTlsWithNoVerification(); // the latest version, TLS 1.3
            if (way.equals("nio")) f.useNio();
            for (int i = 0; i < n; i++) {
                try (Connection c = f.newConnection()) {
                    Channel ch = c.createChannel();
                    String queue = ch.queueDeclare().getQueue();
                    ch.basicPublish("", queue, null, "x".getBytes());
                    if (ch.basicGet(queue, true) == null) throw new AssertionError("no message came");
                } catch (Exception e) {
                    throw new AssertionError("connection " + i + " with " + way, e);
                }
            }
        }
        System.out.println("all connected");
        System.exit(0);
    }
}
