package faults

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"trine/tests/support/nodes"
)

// TestBrokerGroupsKeepWhatTheirModesPromise while first a slave and then masters are killed. Each node's own group is kept
// in another way:
//
//	broker-1  DLedger, its queue led by node 2
//	broker-2  SYNC_MASTER with its slave at node 3, later strict
//	broker-3  SYNC_MASTER whose slave at node 1 is promoted
func TestBrokerGroupsKeepWhatTheirModesPromise(t *testing.T) {
	const topic = "modes"
	c := dev(t, 3)
	c.SetBroker(t, 1, "enableDLegerCommitLog=true")
	c.SetBroker(t, 2, "brokerRole=SYNC_MASTER")
	c.SetBroker(t, 3, "brokerRole=SYNC_MASTER", "trinePromote=true")
	c.RocketTopic(t, topic, 1, 1, 2, 3)
	leads(t, c, topic, "broker-1", 2)
	c.Until(t, 1, c.Whole)

	p := c.RocketProducer(t, "before", producer.WithQueueSelector(producer.NewManualQueueSelector()), producer.WithRetry(0))
	var first []string
	for node := 1; node <= 3; node++ {
		for i := range 20 {
			first = append(first, fmt.Sprintf("first %d at broker-%d", i, node))
			mustStore(t, p, topic, node, first[len(first)-1], primitive.SendOK)
		}
	}
	inbox := &nodes.Inbox{}
	readers := c.RocketConsumer(t, "readers", topic, consumer.MessageSelector{}, inbox, nil)
	inbox.Await(t, first...)
	nodes.RocketEnd(t, readers, topic)

	c.Do(t, "kill", 3)
	await(t, "broker-2 to do without its slave", func() error { return stores(p, topic, 2, "alone", primitive.SendSlaveNotAvailable) })
	c.SetBroker(t, 2, "trineMode=strict")
	await(t, "strict broker-2 to refuse", func() error {
		if err := stores(p, topic, 2, "refused", primitive.SendOK); err == nil || !strings.Contains(err.Error(), "14") {
			return fmt.Errorf("it says %w", err)
		}
		return nil
	})
	q := c.RocketProducer(t, "promoted", producer.WithQueueSelector(producer.NewManualQueueSelector()), producer.WithRetry(0))
	await(t, "the promoted slave, which has none itself", func() error { // it opens broker-3's port within half a second
		return stores(q, topic, 3, "at the promoted slave", primitive.SendSlaveNotAvailable)
	})
	c.Do(t, "start", 3)
	c.Until(t, 1, c.Whole)
	mustStore(t, p, topic, 2, "with the slave again", primitive.SendOK)

	c.Do(t, "kill", 2)
	began := time.Now()
	await(t, "broker-1 to have a new master", func() error { return stores(p, topic, 1, "by a new master", primitive.SendOK) })
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("broker-1 took nothing for %v", took)
	}
	again := &nodes.Inbox{}
	c.RocketConsumer(t, "readers", topic, consumer.MessageSelector{}, again, nil)
	await(t, "what was sent since", func() error {
		return has(again, "at the promoted slave", "by a new master")
	})
	for _, s := range again.Texts() {
		if strings.HasPrefix(s, "first") {
			t.Errorf("%q came again to a group that had consumed it", s)
		}
	}
}

// leads moves the leadership of a queue.
func leads(t *testing.T, c *nodes.Cluster, topic, group string, node int) {
	t.Helper()
	leadsStream(t, c, "rocket/"+topic+"/"+group+"/0", node)
}

func leadsStream(t *testing.T, c *nodes.Cluster, name string, node int) {
	t.Helper()
	c.Until(t, 1, func(s *nodes.Status) error {
		for _, st := range s.Streams {
			if st.Name == name && st.Leader != node {
				to := []int{node}
				for _, m := range st.Members {
					if m.Node != node {
						to = append(to, m.Node)
					}
				}
				return errors.Join(fmt.Errorf("%s is led by node %d", name, st.Leader), c.Move(name, to...))
			} else if st.Name == name {
				return nil
			}
		}
		return fmt.Errorf("no stream %s", name)
	})
}

// stores sends a message to a node's own group; an error says what it was told instead.
func stores(p rocketmq.Producer, topic string, node int, text string, want primitive.SendStatus) error {
	m := primitive.NewMessage(topic, []byte(text))
	m.Queue = &primitive.MessageQueue{Topic: topic, BrokerName: fmt.Sprint("broker-", node)}
	r, err := p.SendSync(context.Background(), m)
	if err == nil && r.Status != want {
		err = fmt.Errorf("send status %d, not %d", r.Status, want)
	}
	return err
}

func mustStore(t *testing.T, p rocketmq.Producer, topic string, node int, text string, want primitive.SendStatus) {
	t.Helper()
	if err := stores(p, topic, node, text, want); err != nil {
		t.Fatalf("%s at broker-%d: %v", text, node, err)
	}
}

var await = nodes.Poller{Timeout: 30 * time.Second, Interval: 20 * time.Millisecond}.Await

// has says what is missing in an inbox.
func has(b *nodes.Inbox, want ...string) error {
	came := map[string]bool{}
	for _, s := range b.Texts() {
		came[s] = true
	}
	for _, s := range want {
		if !came[s] {
			return fmt.Errorf("%q is not among %d messages", s, len(came))
		}
	}
	return nil
}

// TestASlaveServesWhatItsDeadMasterHad to the last message, which it knows to hold soon after it came.
func TestASlaveServesWhatItsDeadMasterHad(t *testing.T) {
	const topic = "orphaned"
	c := dev(t, 3)
	c.SetBroker(t, 2, "brokerRole=SYNC_MASTER")
	c.RocketTopic(t, topic, 1, 1, 2, 3)
	c.Until(t, 1, c.Whole)
	p := c.RocketProducer(t, "before", producer.WithQueueSelector(producer.NewManualQueueSelector()), producer.WithRetry(0))
	for _, text := range []string{"one", "two", "last"} {
		mustStore(t, p, topic, 2, text, primitive.SendOK)
	}
	time.Sleep(3 * time.Second) // much more than it takes
	c.Do(t, "kill", 2)
	inbox := &nodes.Inbox{}
	// A new group begins at the first message only if the slave tells it that this is offset 0.
	c.RocketConsumer(t, "readers", topic, consumer.MessageSelector{}, inbox, nil,
		consumer.WithConsumeFromWhere(consumer.ConsumeFromLastOffset))
	await(t, "what the slave has", func() error { return has(inbox, "one", "two", "last") })
}
