import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;

/**
 * Runs Java clients, and prints the events that package outage evaluates. The arguments are a pause file, followed by
 * a class name, a flow name and a comma-separated list of addresses for each flow.
 */
public abstract class Probe {
    static final int KEYS = 6;
    static final String USER = "app";
    static final String PASSWORD = "a long password";
    private static final long INTERVAL_MILLIS = 100;

    /** The name of the flow, and of its queue or topic and its consumer group. */
    String flow;
    String[] addresses;

    /** Connects the consumer and the producer. */
    abstract void connect() throws Exception;

    /** Sends a message, and reports "acked" or "failed" for it now or later. An exception counts as "failed". */
    abstract void send(int number) throws Exception;

    final void report(String event, int number, Object detail) {
        System.out.printf("event %d %s %s %d %s%n", System.currentTimeMillis(), flow, event, number, detail.toString().replace('\n', ' '));
    }

    final void acked(int number) {
        report("acked", number, "");
    }

    final void received(byte[] body) {
        report("received", Integer.parseInt(new String(body, StandardCharsets.UTF_8)), "");
    }

    static byte[] body(int number) {
        return Integer.toString(number).getBytes(StandardCharsets.UTF_8);
    }

    private void sendForever(Path pauseFile) {
        for (int number = 0; ; ) {
            try {
                Thread.sleep(INTERVAL_MILLIS);
                if (!Files.exists(pauseFile)) {
                    report("sent", ++number, "");
                    send(number);
                }
            } catch (Exception e) {
                report("failed", number, e);
            }
        }
    }

    public static void main(String[] args) {
        try {
            for (int i = 1; i < args.length; i += 3) {
                Probe probe = (Probe) Class.forName(args[i]).getDeclaredConstructor().newInstance();
                probe.flow = args[i + 1];
                probe.addresses = args[i + 2].split(",");
                probe.connect();
                new Thread(() -> probe.sendForever(Path.of(args[0]))).start();
            }
        } catch (Exception e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }
}
