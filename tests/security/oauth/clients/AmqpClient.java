import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.impl.DefaultCredentialsRefreshService;
import com.rabbitmq.client.impl.DefaultCredentialsRefreshService.DefaultCredentialsRefreshServiceBuilder;
import com.rabbitmq.client.impl.OAuth2ClientCredentialsGrantCredentialsProvider.OAuth2ClientCredentialsGrantCredentialsProviderBuilder;
import java.util.concurrent.Semaphore;

/** Sends and receives on one connection until it is killed. Arguments: HOST TOKEN_URL CLIENT_ID SECRET QUEUE. */
public class AmqpClient {
    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setHost(args[0]);
        factory.setAutomaticRecoveryEnabled(false);
        factory.setCredentialsProvider(new OAuth2ClientCredentialsGrantCredentialsProviderBuilder()
            .tokenEndpointUri(args[1]).clientId(args[2]).clientSecret(args[3]).grantType("client_credentials").build());
        factory.setCredentialsRefreshService(new DefaultCredentialsRefreshServiceBuilder()
            .refreshDelayStrategy(DefaultCredentialsRefreshService.ratioRefreshDelayStrategy(0.5)).build());

        Channel channel = factory.newConnection().createChannel();
        channel.addShutdownListener(cause -> {
            cause.printStackTrace();
            System.exit(1);
        });
        String queue = args[4];
        Semaphore received = new Semaphore(0);
        channel.queueDeclare(queue, true, false, false, null);
        channel.basicConsume(queue, true, (tag, message) -> received.release(), tag -> System.exit(1));
        while (true) {
            channel.basicPublish("", queue, null, "message".getBytes());
            received.acquire();
            System.out.println("round trip");
            Thread.sleep(200);
        }
    }
}
