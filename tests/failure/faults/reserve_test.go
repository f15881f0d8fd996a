//go:build full

package faults

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// backlogLength is the number of messages in each queue and topic of TestConsumersWorkWhileAllDisksAreFull.
const backlogLength = 10

// A backlog stores messages, and returns a function that consumes them.
type backlog func(t *testing.T, c *nodes.Cluster) (consume func(*testing.T))

// No consumer has connected before the disks are full, so the streams for their state do not exist yet.
func TestConsumersWorkWhileAllDisksAreFull(t *testing.T) {
	data := t.TempDir()
	for node := 1; node <= 3; node++ {
		onSmallDisk(t, filepath.Join(data, fmt.Sprint("node-", node)))
	}
	c := devOn(t, data, 3)
	consumers := map[string]func(*testing.T){}
	for name, store := range map[string]backlog{
		"classic group": groupBacklog("classic"), "consumer group": groupBacklog("consumer", kgo.ServerSideBalancer()),
		"share group": shareBacklog, "pop and offsets": popBacklog, "lite topic": liteBacklog, "stored offset": streamBacklog,
		"classic queue": queueBacklog("classic"), "quorum queue": queueBacklog("quorum"),
	} {
		consumers[name] = store(t, c)
	}
	fillWithMessages(t, c)
	for node := 1; node <= 3; node++ {
		fill(t, c.Node(node), 56<<20)
	}
	// A leader accepts messages until heartbeats have told it that its followers are full too.
	for node := 1; node <= 3; node++ {
		c.Until(t, node, allDisksFull)
	}

	var running sync.WaitGroup
	for name, consume := range consumers {
		running.Go(func() { t.Run(name, consume) })
	}
	running.Wait()
	for node := 1; node <= 3; node++ {
		log := string(nodes.Must(os.ReadFile(c.Node(node) + ".log"))(t))
		if n := strings.Count(log, "disk is full"); n > 10 {
			t.Errorf("node %d has logged its full disk %d times", node, n)
		}
	}
}

func allDisksFull(s *nodes.Status) error {
	for _, n := range s.Nodes {
		if !n.DiskShort {
			return fmt.Errorf("node %d has free disk space", n.Node)
		}
	}
	return nil
}

// fillWithMessages writes to a replicated topic until it is refused for lack of space.
func fillWithMessages(t *testing.T, c *nodes.Cluster) {
	cl := impatient(t, c)
	topic(t, cl, "large", "majority")
	c.Until(t, 1, c.Whole)
	value := make([]byte, 500<<10)
	_, _ = rand.Read(value) // it does not fail
	for range diskBytes / len(value) {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "large", Value: value}).FirstErr(); errors.Is(err, kerr.KafkaStorageError) {
			return
		}
	}
	t.Fatal("no message was refused with a storage error")
}

func kafkaBacklog(t *testing.T, c *nodes.Cluster, name string) *kgo.Client {
	cl := kafka(t, c.Addresses("9092", 0))
	topic(t, cl, name, "in-sync")
	produce(t, cl, name, lines(0, backlogLength))
	return cl
}

// pollBacklog returns the records of a backlog, and a context for the rest of the test.
func pollBacklog(t *testing.T, cl *kgo.Client) (ctx context.Context, records []*kgo.Record) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	for len(records) < backlogLength {
		records = append(records, cl.PollFetches(ctx).Records()...)
		nodes.Check(t, ctx.Err())
	}
	return ctx, records
}

func groupBacklog(name string, opts ...kgo.Opt) backlog {
	return func(t *testing.T, c *nodes.Cluster) func(*testing.T) {
		admin := kadm.NewClient(kafkaBacklog(t, c, name))
		return func(t *testing.T) {
			cl := kafka(t, c.Addresses("9092", 0), append(opts, kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.DisableAutoCommit())...)
			ctx, records := pollBacklog(t, cl)
			nodes.Check(t, cl.CommitRecords(ctx, records...))
			if offset, _ := nodes.Must(admin.FetchOffsets(ctx, name))(t).Lookup(name, 0); offset.At != backlogLength {
				t.Errorf("the committed offset is %d, want %d", offset.At, backlogLength)
			}
		}
	}
}

func shareBacklog(t *testing.T, c *nodes.Cluster) func(*testing.T) {
	fromTheStart(t, kafkaBacklog(t, c, "shared"), "shared")
	return func(t *testing.T) {
		results := make(chan error, backlogLength)
		cl := kafka(t, c.Addresses("9092", 0), kgo.ShareGroup("shared"), kgo.ConsumeTopics("shared"), kgo.FetchMaxWait(200*time.Millisecond),
			kgo.ShareAckCallback(func(_ *kgo.Client, all kgo.ShareAckResults) {
				for _, r := range all {
					results <- r.Err
				}
			}))
		ctx, records := pollBacklog(t, cl)
		for _, r := range records {
			r.Ack(kgo.AckAccept)
		}
		nodes.Check(t, cl.FlushAcks(ctx))
		select {
		case err := <-results:
			nodes.Check(t, err)
		case <-ctx.Done():
			t.Error("the acknowledgments have no result")
		}
	}
}

func popBacklog(t *testing.T, c *nodes.Cluster) func(*testing.T) {
	c.RocketTyped(t, "taken", "", 1, 1)
	p := popAt(t, c.Hosts[0])
	for _, text := range lines(0, backlogLength) {
		nodes.Must(p.Call(wire.SendMessageV2, rocketclient.SendFields("producers", "taken", 0), []byte(text)))(t)
	}
	return func(t *testing.T) {
		acknowledged := map[string]bool{}
		eventually(t, func() error {
			for body, receipt := range p.pop(t) {
				nodes.Must(p.ask(t, wire.AckMessage, "", receipt...))(t)
				acknowledged[body] = true
			}
			if len(acknowledged) < backlogLength {
				return fmt.Errorf("got %d of %d messages", len(acknowledged), backlogLength)
			}
			return nil
		})
		nodes.Must(p.ask(t, wire.UpdateConsumerOffset, "", "consumerGroup", "pull", "topic", "taken", "queueId", 0, "commitOffset", 4))(t)
	}
}

func liteBacklog(t *testing.T, c *nodes.Cluster) func(*testing.T) {
	c.RocketTyped(t, "chats", "LITE", 1, 1)
	c.Until(t, 1, c.Whole)
	l := nodes.Lite{Host: c.Hosts[1], Topic: "chats", Group: "readers"}
	nodes.Check(t, l.Send("ann", lines(0, backlogLength)...))
	return func(t *testing.T) {
		nodes.Check(t, l.Subscribe("ann"))
		same(t, "the lite topic", nodes.Must(l.Take(backlogLength))(t), lines(0, backlogLength))
	}
}

func streamBacklog(t *testing.T, c *nodes.Cluster) func(*testing.T) {
	env := (&streamApp{t: t, c: c}).connect(1)
	nodes.Check(t, env.DeclareStream(eventStream, stream.NewStreamOptions()))
	publish(t, c.Hosts[0], eventStream, lines(0, backlogLength))
	return func(t *testing.T) {
		nodes.Check(t, env.StoreOffset(groupName, eventStream, 4))
		eventually(t, func() error {
			if offset, err := env.QueryOffset(groupName, eventStream); err != nil || offset != 4 {
				return fmt.Errorf("got offset %d and error %v, want offset 4", offset, err)
			}
			return nil
		})
	}
}

func queueBacklog(kind string) backlog {
	return func(t *testing.T, c *nodes.Cluster) func(*testing.T) {
		nodes.Must(channel(t, c.Hosts[0]).QueueDeclare(kind, true, false, false, false, amqp.Table{"x-queue-type": kind}))(t)
		publish(t, c.Hosts[0], kind, lines(0, backlogLength))
		return func(t *testing.T) {
			if publishOnce(t, c.Hosts[0], kind, "refused", time.Minute) == nil {
				t.Error("a message was confirmed")
			}
			a := &attempt{host: c.Hosts[1], acknowledged: map[string][]string{kind: lines(0, backlogLength)}}
			for range backlogLength {
				settleOne(t, a, kind)
			}
		}
	}
}
