import java.lang.reflect.Field;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.remoting.netty.NettyRemotingAbstract;
import org.apache.rocketmq.remoting.netty.ResponseFuture;

/**
 * Detects the requests that RocketMQ's client 5 leaves pending on a closed connection.
 *
 * <p>The client cancels a connection's requests only if the connection is still in its table when it handles the close.
 * A thread that needs the connection first replaces that entry, and the requests then wait for their timeout.
 */
final class RocketRequests {
    private static final long INTERVAL_MILLIS = 1000;

    private final Map<?, ?> pending;
    private Set<ResponseFuture> suspected = Set.of();
    private Set<ResponseFuture> reported = Set.of();

    private RocketRequests(ClientConfig client) throws ReflectiveOperationException {
        Field table = NettyRemotingAbstract.class.getDeclaredField("responseTable");
        table.setAccessible(true);
        pending = (Map<?, ?>) table.get(
                MQClientManager.getInstance().getOrCreateMQClientInstance(client).getMQClientAPIImpl().getRemotingClient());
    }

    /** Calls onAbandoned whenever further requests of a started client have outlived their connection by a second. */
    static void watch(ClientConfig client, Runnable onAbandoned) throws ReflectiveOperationException {
        RocketRequests requests = new RocketRequests(client);
        Executors.newSingleThreadScheduledExecutor().scheduleWithFixedDelay(
                () -> requests.check(onAbandoned), 0, INTERVAL_MILLIS, TimeUnit.MILLISECONDS);
    }

    private void check(Runnable onAbandoned) {
        Set<ResponseFuture> closed = pending.values().stream().map(ResponseFuture.class::cast)
                .filter(request -> !request.getChannel().isOpen()).collect(Collectors.toSet());
        Set<ResponseFuture> abandoned = closed.stream().filter(suspected::contains).collect(Collectors.toSet());
        if (!reported.containsAll(abandoned)) {
            onAbandoned.run();
        }
        suspected = closed;
        reported = abandoned;
    }
}
