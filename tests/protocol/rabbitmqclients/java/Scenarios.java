import java.io.FileInputStream;
import java.io.InputStream;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

/** The base class of the programs: it has their runner, settings and assertions. doc.go describes the environment. */
class Scenarios {
    static final String VHOST = System.getenv("VHOST");
    static final String TOKEN_URL = System.getenv("TOKEN_URL");
    static final String CLIENT_SECRET = System.getenv("CLIENT_SECRET");
    static final long TIMEOUT_MS = 90_000;

    private static final String[] HOSTS = System.getenv("HOSTS").split(",");
    /** Limits the scenarios that run at once, so that they do not starve the clients' I/O threads on a busy machine. */
    private static final Semaphore RUNNING = new Semaphore(3);

    /** A scenario uses its name for the queues and exchanges that it creates. */
    interface Scenario {
        void run(String name) throws Exception;
    }

    /** Runs each scenario in its own thread, prints their results and exits. */
    static void run(Map<String, Scenario> scenarios) throws InterruptedException {
        List<Thread> threads = new ArrayList<>();
        scenarios.forEach((name, scenario) -> threads.add(new Thread(() -> report(name, scenario))));
        threads.forEach(Thread::start);
        for (Thread thread : threads) {
            thread.join();
        }
        System.exit(0);
    }

    private static void report(String name, Scenario scenario) {
        RUNNING.acquireUninterruptibly();
        try {
            scenario.run(name);
            System.out.println("PASS " + name);
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.out.println("FAIL " + name + " " + failure);
        } finally {
            RUNNING.release();
        }
    }

    /** Returns the address of a node. The numbers wrap around, so every number is valid. */
    static String host(int node) {
        return HOSTS[node % HOSTS.length];
    }

    static int nodes() {
        return HOSTS.length;
    }

    static void equal(Object want, Object got) {
        if (!Objects.deepEquals(want, got)) {
            throw new AssertionError("got " + got + ", want " + want);
        }
    }

    static void check(boolean condition, String failure) {
        if (!condition) {
            throw new AssertionError(failure);
        }
    }

    /** Polls until a value is as expected. */
    static void eventually(Object want, Callable<Object> value) throws Exception {
        long deadline = System.currentTimeMillis() + TIMEOUT_MS;
        Object got = value.call();
        while (!want.equals(got) && System.currentTimeMillis() < deadline) {
            Thread.sleep(100);
            got = value.call();
        }
        equal(want, got);
    }

    static void fails(Class<? extends Exception> type, Callable<?> action) throws Exception {
        try {
            action.call();
        } catch (Exception failure) {
            if (type.isInstance(failure)) {
                return;
            }
            throw failure;
        }
        throw new AssertionError("got no exception, want " + type.getSimpleName());
    }

    static <T> T take(BlockingQueue<T> queue) throws InterruptedException {
        return take(queue, 1).get(0);
    }

    static <T> List<T> take(BlockingQueue<T> queue, int count) throws InterruptedException {
        List<T> taken = new ArrayList<>();
        while (taken.size() < count) {
            T next = queue.poll(TIMEOUT_MS, TimeUnit.MILLISECONDS);
            check(next != null, "timed out after " + taken.size() + " of " + count + " items");
            taken.add(next);
        }
        return taken;
    }

    /** Returns the numbers from start up to, but not including, end. */
    static List<String> numbers(int start, int end) {
        return IntStream.range(start, end).mapToObj(String::valueOf).toList();
    }

    static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    static String text(byte[] bytes) {
        return new String(bytes, StandardCharsets.UTF_8);
    }

    /** Waits until the user VHOST has this many connections, and closes them through the management API. */
    static void closeConnections(int count) throws Exception {
        control("close", count);
    }

    static void control(String action, int number) throws Exception {
        URI.create(System.getenv("CONTROL_URL") + "/" + action + "/" + number).toURL().openStream().close();
    }

    /** Waits until every token that was issued before the call has expired. */
    static void outliveToken() throws InterruptedException {
        TimeUnit.SECONDS.sleep(Long.parseLong(System.getenv("TOKEN_SECONDS")));
    }

    static TrustManagerFactory trustManagers() throws Exception {
        KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (InputStream file = new FileInputStream(System.getenv("CA_FILE"))) {
            store.setCertificateEntry("broker", CertificateFactory.getInstance("X.509").generateCertificate(file));
        }
        TrustManagerFactory factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        return factory;
    }

    /**
     * Returns a context that has completed one handshake. The first handshake of a process loads many classes, which on a
     * busy machine can take longer than the 10 seconds that Netty allows.
     */
    static SSLContext sslContext() throws Exception {
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(null, trustManagers().getTrustManagers(), null);
        try (SSLSocket socket = (SSLSocket) context.getSocketFactory().createSocket(host(1), 5671)) {
            socket.startHandshake();
        }
        return context;
    }
}
