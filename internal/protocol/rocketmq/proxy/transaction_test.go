package proxy

import (
	"context"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/protocol/rocketmq/proxy/v2"
)

// produce opens a producer's stream and returns what it is told, and what ends it.
func (c *calls) produce(topic string) (told <-chan *v2.TelemetryCommand, end func()) {
	c.t.Helper()
	ctx, cancel := context.WithCancel(c.ctx)
	stream, err := c.Telemetry(ctx)
	if err != nil {
		c.t.Fatal(err)
	}
	settings := &v2.Settings{ClientType: v2.ClientType_PRODUCER.Enum(), PubSub: &v2.Settings_Publishing{
		Publishing: &v2.Publishing{Topics: []*v2.Resource{{Name: topic}}}}}
	if err := stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: settings}}); err != nil {
		c.t.Fatal(err)
	}
	if cmd, err := stream.Recv(); err != nil || cmd.GetSettings() == nil {
		c.t.Fatalf("%v %v", cmd, err)
	}
	out := make(chan *v2.TelemetryCommand, 8)
	go func() { // ends with the stream
		defer close(out)
		for {
			cmd, err := stream.Recv()
			if err != nil {
				return
			}
			out <- cmd
		}
	}()
	return out, cancel
}

func TestAnotherProducerChecksTheTransactionOfOneThatDied(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "TRANSACTION", 1)
	dead := s.dial("dead")
	told, die := dead.produce("topic")
	half := message("topic", "id", "orphan")
	half.SystemProperties.MessageType = v2.MessageType_TRANSACTION
	half.SystemProperties.OrphanedTransactionRecoveryDuration = durationpb.New(time.Second)
	dead.send(half)
	other, _ := s.dial("other").produce("topic")
	die()
	for range told { // until it has ended
	}
	a, err := dead.Heartbeat(dead.ctx, &v2.HeartbeatRequest{}) // of a client whose stream alone has ended
	s.is("heartbeat", a.GetStatus(), err, v2.Code_OK)
	select {
	case cmd := <-other:
		if m := cmd.GetRecoverOrphanedTransactionCommand().GetMessage(); string(m.GetBody()) != "orphan" {
			t.Errorf("it is told %v", cmd)
		}
	case <-time.After(20 * time.Second):
		t.Error("nobody is told to check it")
	}
}
