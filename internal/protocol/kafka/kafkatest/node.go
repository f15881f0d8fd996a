package kafkatest

import (
	"crypto/rand"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/auth"
)

// Node is a cluster of one node, with an in-memory core.
type Node struct {
	*env.Node
	Broker   *fronttest.Broker
	Settings *settings.BrokerStore
	Topics   *topics.Manager
	// Observers are called for the changes of partitions. Add them before creating a topic.
	Observers []func(topics.PartitionChange)

	t *testing.T
}

// NewNode returns a node that stops when the test ends.
func NewNode(t *testing.T) *Node {
	b, timers := fronttest.New(fronttest.RealTime()), new(front.Timers)
	t.Cleanup(b.Close)
	t.Cleanup(timers.Close)
	b.SetNodes([]core.NodeInfo{{Peer: b.Self(), Alive: true, Self: true, Leads: true, Addresses: map[string]string{env.Listener: "node:9092"}}})
	n := &Node{t: t, Broker: b, Node: &env.Node{Core: b, Log: slog.New(slog.DiscardHandler), Now: b.Now,
		Later: func(at core.Time, do func()) { timers.At(b.Now().Mono, at, do) },
		NewID: func() [16]byte { return [16]byte([]byte(rand.Text())) }}}
	n.Settings = settings.NewBrokerStore(n.ID(), map[string]string{}, n.Log)
	registry := topics.NewRegistry(n.Node, n.Settings, topics.Observer{TopicsCreated: func() {}, TopicDeleted: func(string) {},
		PartitionChanged: func(c topics.PartitionChange) {
			for _, observe := range n.Observers {
				observe(c)
			}
		}})
	n.Topics = topics.NewManager(registry, topics.Config{OffsetsPartitions: 1, TransactionPartitions: 1})
	n.Topics.WatchTopics(func() {})
	n.Topics.WatchStreams()
	b.Idle()
	return n
}

// Create creates a topic with one partition, which may be an internal one.
func (n *Node) Create(name string) *topics.Topic {
	n.t.Helper()
	err := front.AwaitDone(n.t.Context(), func(done func(error)) {
		if topics.IsInternal(name) {
			n.Topics.CreateInternal(name, done)
		} else {
			n.Topics.Create(topics.NewTopic{Name: name, Partitions: 1, Replicas: 1}, func(_ *topics.Creation, err error) { done(err) })
		}
	})
	if err != nil {
		n.t.Fatal(err)
	}
	n.Broker.Idle()
	return n.Topics.Get(name)
}

// Server returns a server for some requests, without users or quotas.
func (n *Node) Server(apis ...*conn.API) *conn.Server {
	return conn.NewServer(conn.Config{Node: n.Node, Topics: n.Topics, Quotas: new(quota.Book), RequestBytesMax: core.RequestBytesMax}, apis)
}

// Send returns the response of an API to a request.
func Send[Response kmsg.Response](n *Node, api *conn.API, req kmsg.Request) Response {
	n.t.Helper()
	resp, err := n.Server(api).Do(n.t.Context(), auth.Principal{}, socket.Info{}, req)
	if err != nil {
		n.t.Fatal(err)
	}
	return resp.(Response)
}

// Call is like Send for a handler. The request's version must not be a flexible one.
func Call[Response kmsg.Response, R kmsg.Request](n *Node, handler func(*conn.Request, R), req R) Response {
	n.t.Helper()
	return Send[Response](n, conn.Handle(conn.Versions{Max: req.GetVersion()}, acl.Anyone[R], nil, handler), req)
}

// Eventually waits until done reports true, for example because a coordinator has loaded its partition.
func (n *Node) Eventually(what string, done func() bool) {
	n.t.Helper()
	for range 3000 {
		if done() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	n.t.Fatalf("timed out waiting for %s", what)
}
