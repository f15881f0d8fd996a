//go:build full

package console

import (
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
)

// The clients connect to the second node and the browser to the first, so the details travel between nodes.
func TestAMQP10AndStreamConnectionsAreShown(t *testing.T) {
	c := sharedCluster(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	env, err := stream.NewEnvironment(stream.NewEnvironmentOptions().SetHost(c.Hosts[1]).SetRPCTimeout(time.Minute))
	must(err)
	defer env.Close()
	const name = "connection-events"
	must(env.DeclareStream(name, nil))
	defer env.DeleteStream(name)
	_, err = env.NewProducer(name, stream.NewProducerOptions().SetProducerName("<b>writer</b>").SetClientProvidedName("stream-publisher"))
	must(err)
	_, err = env.NewConsumer(name, func(stream.ConsumerContext, *streamamqp.Message) {}, stream.NewConsumerOptions().
		SetConsumerName("audit").SetClientProvidedName("stream-consumer").SetOffset(stream.OffsetSpecification{}.First()))
	must(err)

	conn, err := amqp.Dial(t.Context(), "amqp://guest:guest@"+c.Hosts[1], &amqp.ConnOptions{ContainerID: "amqp10-worker"})
	must(err)
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	must(err)
	_, err = session.NewReceiver(t.Context(), "/queues/"+name, &amqp.ReceiverOptions{Name: "<b>reader</b>", Credit: 50})
	must(err)
	sender, err := session.NewSender(t.Context(), "/queues/"+name, &amqp.SenderOptions{Name: "writer"})
	must(err)
	for range 3 {
		must(sender.Send(t.Context(), amqp.NewMessage([]byte("event")), nil))
	}
	runStories(t, c, "connections.mjs")
}
