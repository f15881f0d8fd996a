import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import org.springframework.amqp.AmqpRejectAndDontRequeueException;
import org.springframework.amqp.core.BindingBuilder;
import org.springframework.amqp.core.Declarables;
import org.springframework.amqp.core.Queue;
import org.springframework.amqp.core.QueueBuilder;
import org.springframework.amqp.core.TopicExchange;
import org.springframework.amqp.rabbit.annotation.EnableRabbit;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.rabbitmq.client.AmqpConnectionFactory;
import org.springframework.amqp.rabbitmq.client.RabbitAmqpAdmin;
import org.springframework.amqp.rabbitmq.client.RabbitAmqpTemplate;
import org.springframework.amqp.rabbitmq.client.SingleAmqpConnectionFactory;
import org.springframework.amqp.rabbitmq.client.config.RabbitAmqpListenerContainerFactory;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** Scenarios for spring-rabbitmq-client. The application uses node 2, and the template that calls it uses node 1. */
final class SpringScenarios extends Scenarios {
    private static final BlockingQueue<String> ORDERS = new LinkedBlockingQueue<>();
    private static final RabbitAmqpTemplate TEMPLATE = new RabbitAmqpTemplate(connectionFactory(1));

    @Configuration(proxyBeanMethods = false)
    @EnableRabbit
    static class Application {
        @Bean
        AmqpConnectionFactory connections() {
            return connectionFactory(2);
        }

        @Bean
        RabbitAmqpAdmin admin(AmqpConnectionFactory connections) {
            return new RabbitAmqpAdmin(connections);
        }

        @Bean
        RabbitAmqpListenerContainerFactory rabbitListenerContainerFactory(AmqpConnectionFactory connections) {
            return new RabbitAmqpListenerContainerFactory(connections);
        }

        @Bean
        Declarables topology() {
            TopicExchange shop = new TopicExchange("shop");
            Queue orders = QueueBuilder.durable("orders").quorum().build();
            return new Declarables(shop, orders, BindingBuilder.bind(orders).to(shop).with("order.*"),
                    QueueBuilder.durable("invalid").quorum().deadLetterExchange("").deadLetterRoutingKey("dead").build(),
                    new Queue("dead"), new Queue("uppercase"));
        }

        @RabbitListener(queues = "orders")
        void order(String body) {
            ORDERS.add(body);
        }

        @RabbitListener(queues = "invalid")
        void reject(String body) {
            throw new AmqpRejectAndDontRequeueException("rejected by the test");
        }

        @RabbitListener(queues = "uppercase")
        String uppercase(String body) {
            return body.toUpperCase();
        }
    }

    public static void main(String[] args) throws Exception {
        TEMPLATE.setCompletionTimeout(Duration.ofMillis(TIMEOUT_MS));
        try (var context = new AnnotationConfigApplicationContext(Application.class)) {
            RabbitAmqpAdmin admin = context.getBean(RabbitAmqpAdmin.class);
            run(Map.of(
                    "admin", name -> admin(admin, name),
                    "listener", SpringScenarios::listener,
                    "unroutable", SpringScenarios::unroutable,
                    "dead-letter", SpringScenarios::deadLetter,
                    "rpc", SpringScenarios::rpc));
        }
    }

    private static AmqpConnectionFactory connectionFactory(int node) {
        return new SingleAmqpConnectionFactory(new AmqpEnvironmentBuilder().build())
                .setHost(host(node)).setVirtualHost(VHOST).setUsername("guest").setPassword("guest");
    }

    private static void admin(RabbitAmqpAdmin admin, String name) throws Exception {
        equal(name, admin.declareQueue(new Queue(name)));
        equal(true, TEMPLATE.convertAndSend(name, "body").get());
        eventually(1L, () -> admin.getQueueInfo(name).getMessageCount());
        equal(1, admin.purgeQueue(name));
        equal(true, admin.deleteQueue(name));
    }

    private static void listener(String name) throws Exception {
        for (String body : numbers(0, 50)) {
            equal(true, TEMPLATE.convertAndSend("shop", "order.new", body).get());
        }
        equal(Set.copyOf(numbers(0, 50)), Set.copyOf(take(ORDERS, 50)));
    }

    private static void unroutable(String name) throws Exception {
        fails(ExecutionException.class, () -> TEMPLATE.convertAndSend("shop", "refund.new", "body").get());
    }

    private static void deadLetter(String name) throws Exception {
        equal(true, TEMPLATE.convertAndSend("invalid", "body").get());
        equal("body", TEMPLATE.receiveAndConvert("dead").get());
    }

    private static void rpc(String name) throws Exception {
        for (String body : List.of("one", "two")) {
            equal(body.toUpperCase(), TEMPLATE.convertSendAndReceive("uppercase", body).get());
        }
    }
}
