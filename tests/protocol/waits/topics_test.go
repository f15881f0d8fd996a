//go:build full

package waits

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

var (
	leaderAck = []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}
	allAcks   = []kgo.Opt{kgo.RequiredAcks(kgo.AllISRAcks())}
)

// kafkaTopic creates a topic with one record, and returns its name, a client and a function that produces a record.
func (c *cluster) kafkaTopic(t *testing.T, options ...kgo.Opt) (string, *kgo.Client, func() error) {
	name := c.name()
	client := nodes.Must(kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.Address(c.client, "kafka")), kgo.ProducerLinger(0)}, options...)...))(t)
	t.Cleanup(client.Close)
	nodes.Must(kadm.NewClient(client).CreateTopic(t.Context(), 1, -1, nil, name))(t)
	produce := func() error {
		return client.ProduceSync(t.Context(), &kgo.Record{Topic: name, Value: []byte("job")}).FirstErr()
	}
	nodes.Check(t, produce())
	return name, client, produce
}

func produce(acks []kgo.Opt) preparation {
	return func(t *testing.T, c *cluster) func() error {
		_, _, produce := c.kafkaTopic(t, acks...)
		return produce
	}
}

func produceAndFetch(t *testing.T, c *cluster) func() error {
	name, client, produce := c.kafkaTopic(t)
	client.AddConsumeTopics(name)
	nodes.Check(t, client.PollFetches(t.Context()).Err())
	return func() error {
		if err := produce(); err != nil {
			return err
		}
		return client.PollFetches(t.Context()).Err()
	}
}

func commitOffset(t *testing.T, c *cluster) func() error {
	name, client, _ := c.kafkaTopic(t)
	next := int64(0)
	commit := func() error {
		var offsets kadm.Offsets
		offsets.AddOffset(name, 0, next, -1)
		next++
		return kadm.NewClient(client).CommitAllOffsets(t.Context(), name, offsets)
	}
	nodes.Check(t, commit())
	return commit
}

func sendRocketMQ(t *testing.T, c *cluster) func() error {
	name := c.name()
	c.RocketTopic(t, name, 1, c.client)
	conn := nodes.Must(rocketclient.Dial(t.Context(), c.Address(c.client, "broker"), 1))(t)
	t.Cleanup(conn.Close)
	send := func() error {
		_, err := conn.Callers[0].Call(rocketclient.SendMessage, rocketclient.SendFields(name, name, 0), []byte("job"))
		return err
	}
	nodes.Check(t, send())
	return send
}
