package nodes

import (
	"testing"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

// undecided is a transaction listener that never commits or rolls back.
type undecided struct{}

func (undecided) ExecuteLocalTransaction(*primitive.Message) primitive.LocalTransactionState {
	return primitive.UnknowState
}

func (undecided) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	return primitive.UnknowState
}

// SendHalfMessage sends a transactional RocketMQ message that stays pending, and returns its ID.
func (c *Cluster) SendHalfMessage(t *testing.T, group, topic, body string) string {
	t.Helper()
	quiet()
	p, err := rocketmq.NewTransactionProducer(undecided{}, producer.WithNameServer(c.NameServers(0)),
		producer.WithGroupName(group), producer.WithInstanceName(group))
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Shutdown() })
	result, err := p.SendMessageInTransaction(t.Context(), primitive.NewMessage(topic, []byte(body)))
	if err != nil || result.Status != primitive.SendOK {
		t.Fatalf("failed to send a half message: %v, %v", result, err)
	}
	return result.MsgID
}
