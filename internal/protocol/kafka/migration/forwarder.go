package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/produce"
	"trine/internal/service/links"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

const (
	// forwardConnections is the number of connections to each broker, which handles one request at a time on each.
	forwardConnections = 8
	forwardTimeoutMin  = time.Second
	forwardTimeoutMax  = time.Minute
	// forwardRetryTime limits the search for a partition's leader. A cutover can hold a batch for longer.
	forwardRetryTime     = 3 * time.Second
	forwardRetryInterval = 20 * time.Millisecond
	leaderRefreshMin     = 200 * time.Millisecond
)

// pendingBatch is a batch that has not been stored by the source, unless it is done.
type pendingBatch struct {
	*produce.ForwardedBatch
	done   bool
	giveUp time.Time // zero while it is held
}

// postpone sets the retriable error that the producer gets unless a later attempt succeeds.
func (b *pendingBatch) postpone(format string, args ...any) {
	b.Code, b.Message = errcode.NotEnoughReplicas, fmt.Sprintf(format, args...)
}

func (b *pendingBatch) finish(code int16, message string) {
	b.Code, b.Message, b.done = code, message, true
}

// Forward sends batches to their topics' source, or holds them during a cutover.
func (d *Driver) Forward(batches []*produce.ForwardedBatch, acks int16, timeoutMs int32) {
	// The producer should get a response before its own timeout.
	timeout := min(max(time.Duration(timeoutMs)*time.Millisecond*9/10, forwardTimeoutMin), forwardTimeoutMax)
	deadline := uptime.Now().Add(timeout)
	pending := make([]*pendingBatch, len(batches))
	for i, b := range batches {
		b.Base, b.Start, b.Stamp = -1, -1, -1
		pending[i] = &pendingBatch{ForwardedBatch: b}
	}
	for {
		for f, sendable := range d.admit(pending) {
			f.send(d.ctx, sendable, acks, timeout)
			d.release(sendable)
		}
		now := uptime.Now()
		pending = slices.DeleteFunc(pending, func(b *pendingBatch) bool {
			return b.done || !b.giveUp.IsZero() && now.After(b.giveUp)
		})
		if len(pending) == 0 || now.After(deadline) || ctxtime.Sleep(d.ctx, forwardRetryInterval) != nil {
			return
		}
	}
}

// admit returns the batches that may be sent now, and counts them as in flight. It reads a topic's phase under the
// same lock as drain reads the count, so no batch is sent after drain has returned.
func (d *Driver) admit(pending []*pendingBatch) map[*forwarder][]*pendingBatch {
	isolated := d.isolated()
	d.mu.Lock()
	defer d.mu.Unlock()
	sendable := map[*forwarder][]*pendingBatch{}
	for _, b := range pending {
		t, known := d.store.topic(b.Topic)
		switch f := d.forwarders[t.link]; {
		case !d.Topics.Following(b.Topic):
			b.Local, b.done = true, true
		case t.Phase == stopped:
			b.finish(errcode.NotEnoughReplicas, fmt.Sprintf("Link %q has stopped copying the topic: %s.", t.link, t.Problem))
		case !known || f == nil || t.Phase != following:
			b.postpone("The topic is being cut over by link %q.", t.link)
			b.giveUp = time.Time{}
		case isolated:
			b.finish(errcode.NotEnoughReplicas, isolatedMessage)
		default:
			if b.giveUp.IsZero() {
				b.giveUp = uptime.Now().Add(forwardRetryTime)
			}
			d.inFlight[b.Topic]++
			sendable[f] = append(sendable[f], b)
		}
	}
	return sendable
}

const isolatedMessage = "The node has no contact with a majority of its cluster."

// isolated reports whether the other nodes may have declared this node failed. A cutover would not wait for it then.
func (d *Driver) isolated() bool {
	return !slices.ContainsFunc(d.Core.Cluster().Nodes(), func(n core.NodeInfo) bool { return n.Self && n.Alive && !n.Doubted })
}

// release ends what admit began.
func (d *Driver) release(sent []*pendingBatch) {
	isolated := d.isolated()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, b := range sent {
		if isolated && b.Code == errcode.None { // the source may have stored it after the cutover
			b.finish(errcode.RequestTimedOut, isolatedMessage)
		}
		if d.inFlight[b.Topic]--; d.inFlight[b.Topic] == 0 {
			delete(d.inFlight, b.Topic)
		}
	}
}

// drain waits until no batch for the topics is in flight.
func (d *Driver) drain(ctx context.Context, topics []string) error {
	for {
		d.mu.Lock()
		busy := slices.ContainsFunc(topics, func(topic string) bool { return d.inFlight[topic] > 0 })
		d.mu.Unlock()
		if !busy {
			return nil
		}
		if err := ctxtime.Sleep(ctx, forwardRetryInterval); err != nil {
			return err
		}
	}
}

// forwarder sends one node's batches to the source of one link.
type forwarder struct {
	links    *links.Manager
	name     string
	revision core.Revision
	config   *config

	mu      sync.Mutex
	closed  bool
	clients map[clientSlot]*source
	turn    int
	topics  map[string]*topicLeaders
}

// clientSlot identifies one of a forwarder's clients. The library applies a client's acks to all of its requests.
type clientSlot struct {
	allAcks bool
	number  int
}

// topicLeaders caches the leaders of a topic's partitions.
type topicLeaders struct {
	mu       sync.Mutex // held during a refresh
	leaders  map[int32]int32
	loadedAt time.Time
	err      error
}

func newForwarder(m *links.Manager, link links.Link) *forwarder {
	return &forwarder{links: m, name: link.Name, revision: link.Revision, config: configOf(link),
		clients: map[clientSlot]*source{}, topics: map[string]*topicLeaders{}}
}

func (f *forwarder) close() {
	f.mu.Lock()
	clients := f.clients
	f.closed, f.clients = true, nil
	f.mu.Unlock()
	for _, s := range clients {
		s.Close()
	}
}

// client returns the next client in turn. Batches with acks=0 are sent with acks=1, so that they stay in order.
func (f *forwarder) client(acks int16) (*source, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, errors.New("the link is restarting")
	}
	f.turn++
	slot := clientSlot{acks == -1, f.turn % forwardConnections}
	if f.clients[slot] == nil {
		required := kgo.LeaderAck()
		if slot.allAcks {
			required = kgo.AllISRAcks()
		}
		s, err := newSource(f.links, f.config, kgo.RequiredAcks(required), kgo.DisableIdempotentWrite())
		if err != nil {
			return nil, err
		}
		f.clients[slot] = s
	}
	return f.clients[slot], nil
}

func (f *forwarder) leadersOf(topic string) *topicLeaders {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.topics[topic] == nil {
		f.topics[topic] = &topicLeaders{}
	}
	return f.topics[topic]
}

// leader returns the source broker that leads a batch's partition.
func (f *forwarder) leader(ctx context.Context, s *source, b *pendingBatch) (int32, error) {
	t := f.leadersOf(b.Topic)
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, known := t.leaders[b.Partition]; !known && uptime.Since(t.loadedAt) >= leaderRefreshMin {
		ctx, cancel := context.WithTimeout(ctx, forwardRetryTime)
		defer cancel()
		t.load(ctx, s, b.Topic)
	}
	if leader, known := t.leaders[b.Partition]; known {
		return leader, nil
	}
	if t.err != nil {
		return 0, t.err
	}
	return 0, errors.New("the partition has no leader on the source")
}

func (t *topicLeaders) load(ctx context.Context, s *source, topic string) {
	m, err := s.metadata(ctx, []string{topic})
	if t.loadedAt, t.err = uptime.Now(), err; err != nil {
		return
	}
	t.leaders = map[int32]int32{}
	for _, described := range m.Topics {
		t.err = s.explain("describe the topic", kerr.ErrorForCode(described.ErrorCode))
		for _, p := range described.Partitions {
			if p.Leader >= 0 {
				t.leaders[p.Partition] = p.Leader
			}
		}
	}
}

func (f *forwarder) forgetLeader(b *pendingBatch) {
	t := f.leadersOf(b.Topic)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.leaders, b.Partition)
}

// send makes one attempt to store the batches on the source.
func (f *forwarder) send(ctx context.Context, batches []*pendingBatch, acks int16, timeout time.Duration) {
	s, clientErr := f.client(acks)
	byLeader := map[int32]map[topicPartition]*pendingBatch{}
	for _, b := range batches {
		leader, err := int32(0), clientErr
		if err == nil {
			leader, err = f.leader(ctx, s, b)
		}
		tp := topicPartition{b.Topic, b.Partition}
		switch {
		case err != nil:
			b.postpone("Link %q cannot forward the batch: %v.", f.name, err)
		case byLeader[leader] == nil:
			byLeader[leader] = map[topicPartition]*pendingBatch{tp: b}
		case byLeader[leader][tp] != nil:
			b.finish(errcode.InvalidRequest, "The request contains the partition more than once.")
		default:
			byLeader[leader][tp] = b
		}
	}
	var wait sync.WaitGroup
	for leader, batches := range byLeader {
		wait.Go(func() { f.produce(ctx, s, leader, batches, timeout) })
	}
	wait.Wait()
}

// produce sends batches to one broker. It leaves a batch pending only if the broker has certainly not stored it.
func (f *forwarder) produce(ctx context.Context, s *source, leader int32, batches map[topicPartition]*pendingBatch,
	timeout time.Duration) {
	q := kmsg.NewPtrProduceRequest()
	q.TimeoutMillis = int32(timeout.Milliseconds())
	byTopic := map[string][]kmsg.ProduceRequestTopicPartition{}
	for tp, b := range batches {
		byTopic[tp.topic] = append(byTopic[tp.topic], kmsg.ProduceRequestTopicPartition{Partition: tp.index, Records: b.Batch})
	}
	for topic, partitions := range byTopic {
		q.Topics = append(q.Topics, kmsg.ProduceRequestTopic{Topic: topic, Partitions: partitions})
	}
	response, err := s.Broker(int(leader)).Request(ctx, q)
	if err == nil {
		for _, t := range response.(*kmsg.ProduceResponse).Topics {
			for i := range t.Partitions {
				tp := topicPartition{t.Topic, t.Partitions[i].Partition}
				if b := batches[tp]; b != nil {
					f.setResult(s, b, &t.Partitions[i])
					delete(batches, tp)
				}
			}
		}
		err = errors.New("the response does not contain the partition")
	}
	for _, b := range batches {
		f.forgetLeader(b)
		b.postpone("Link %q cannot forward the batch: %v.", f.name, s.explain("produce", err))
		if !errors.As(err, new(dialError)) && !errors.Is(err, kerr.SaslAuthenticationFailed) {
			b.finish(errcode.RequestTimedOut, b.Message)
		}
	}
}

func (f *forwarder) setResult(s *source, b *pendingBatch, p *kmsg.ProduceResponseTopicPartition) {
	cause := s.explain("write to the topic", kerr.ErrorForCode(p.ErrorCode))
	switch p.ErrorCode {
	case errcode.None:
		b.finish(errcode.None, "")
		b.Base, b.Start, b.Stamp = core.Offset(p.BaseOffset), core.Offset(p.LogStartOffset), core.Stamp(p.LogAppendTime)
	case errcode.LeaderNotAvailable, errcode.UnknownTopicOrPartition:
		f.forgetLeader(b)
		b.postpone("Link %q cannot forward the batch: %v.", f.name, cause)
	case errcode.NotLeaderForPartition, errcode.KafkaStorageError:
		// A broker that loses its leadership may have stored the batch, so the producer decides whether to retry.
		f.forgetLeader(b)
		b.finish(errcode.NotEnoughReplicasAfterAppend, fmt.Sprintf("Link %q cannot forward the batch: %v.", f.name, cause))
	case errcode.TopicAuthorizationFailed:
		b.finish(p.ErrorCode, fmt.Sprintf("Link %q cannot forward the batch: %v.", f.name, cause))
	case errcode.ClusterAuthorizationFailed: // Kafka 2.7 and earlier
		b.finish(p.ErrorCode, fmt.Sprintf("Link %q cannot forward the batch of an idempotent producer: user %q needs the "+
			"permission IdempotentWrite on the source cluster.", f.name, cmp.Or(f.config.User, "ANONYMOUS")))
	default:
		b.finish(p.ErrorCode, "")
		if p.ErrorMessage != nil {
			b.Message = *p.ErrorMessage
		}
	}
}
