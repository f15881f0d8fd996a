package outage

import (
	"context"
	"fmt"
	"strings"
)

// The ports that clients are configured with.
const (
	amqpPort       = 5672
	streamPort     = 5552
	mqttPort       = 1883
	kafkaPort      = 9092
	nameServerPort = 9876
	grpcPort       = 8081
)

var tlsPorts = map[int]int{amqpPort: 5671, mqttPort: 8883, kafkaPort: 9093}

// partitions is the number of partitions in a Kafka topic, so that each machine leads one.
const partitions = Machines

// Client is a client library, and the flows that use it.
type Client struct {
	Name string

	port    int
	runtime string   // "go", "python", or the directory of a Java library in the cache
	probe   string   // a Java class, a library of probe.py, or a key of goProbes
	flows   []string // the probes interpret parts of these names
}

// three returns three flow names, so that queues, coordinators and connections are likely to be on every machine.
func three(prefix string) []string { return []string{prefix + "-1", prefix + "-2", prefix + "-3"} }

// The clients. Those of AMQP declare durable queues without arguments, unless their names say otherwise.
var (
	RabbitMQJava       = &Client{"RabbitMQ Java", amqpPort, "java/lib", "AmqpProbe", three("amqp-java")}
	RabbitMQJavaQuorum = &Client{"RabbitMQ Java", amqpPort, "java/lib", "AmqpProbe", three("amqp-java-quorum")}
	Pika               = &Client{"pika", amqpPort, "python", "pika", three("pika")}
	PikaQuorum         = &Client{"pika", amqpPort, "python", "pika", three("pika-quorum")}
	Paho               = &Client{"Paho", mqttPort, "python", "paho", three("paho")}
	StreamJava         = &Client{"Stream Java", streamPort, "java/rabbitmq-4/lib", "StreamProbe", three("stream")}

	KafkaJava            = &Client{"Kafka Java", kafkaPort, "java/lib", "KafkaProbe", three("kafka-java")}
	KafkaTransactions    = &Client{"Kafka transactions", kafkaPort, "java/lib", "KafkaProbe", []string{"kafka-transactions"}}
	Librdkafka           = &Client{"librdkafka", kafkaPort, "python", "librdkafka", three("librdkafka")}
	LibrdkafkaIdempotent = &Client{"librdkafka", kafkaPort, "python", "librdkafka", three("librdkafka-idempotent")}
	FranzGo              = &Client{"franz-go", kafkaPort, "go", "franz-go", three("franz-go")}

	RocketMQJava5 = &Client{"RocketMQ Java 5.3.3", nameServerPort, "java/lib", "RocketProbe",
		[]string{"rocket5-sync", "rocket5-async", "rocket5-ordered"}}
	RocketMQJava4 = &Client{"RocketMQ Java 4.9.7", nameServerPort, "java/rocketmq-4/lib", "RocketProbe",
		[]string{"rocket4-sync", "rocket4-async", "rocket4-ordered"}}
	RocketMQGo   = &Client{"RocketMQ Go", nameServerPort, "go", "rocketmq", []string{"rocket-go-sync", "rocket-go-ordered"}}
	RocketMQGRPC = &Client{"RocketMQ gRPC", grpcPort, "java/rocketmq-5/lib", "GrpcProbe", []string{"grpc"}}
)

// WithLogin returns a variant of pika, Paho, librdkafka or franz-go that logs in. With useTLS, it trusts the file in
// the variable SSL_CERT_FILE.
func (c *Client) WithLogin(useTLS bool) *Client {
	variant, prefix := *c, "login-"
	if useTLS {
		variant.port, prefix = tlsPorts[c.port], "tls-login-"
	}
	variant.flows = nil
	for _, flow := range c.flows {
		variant.flows = append(variant.flows, prefix+flow)
	}
	return &variant
}

// keepsOrder reports whether the flow's producer and consumer ask for ordered delivery.
func keepsOrder(flow string) bool { return !strings.HasSuffix(flow, "sync") }

// addresses returns a port's address on all machines, beginning with the given one.
func (s *cluster) addresses(first, port int) (all []string) {
	for i := range Machines {
		all = append(all, fmt.Sprintf("%s:%d", s.network.IP((first-1+i)%Machines+1), port))
	}
	return all
}

// createTopic creates a flow's Kafka or RocketMQ topic with the default replication. The other clients declare their
// queues themselves.
func (s *cluster) createTopic(ctx context.Context, c *Client, name string) error {
	switch c.port {
	case nameServerPort, grpcPort:
		return s.broker.createRocketTopic(ctx, name, c.port == grpcPort)
	case kafkaPort, tlsPorts[kafkaPort]:
		return s.broker.createKafkaTopic(ctx, name)
	}
	return nil
}
