package drill

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each topic has a consumer group with the same name.
const (
	runningTopic   = sitePrefix + "running"   // its consumer keeps running, and moves between the sites by itself
	restartedTopic = sitePrefix + "restarted" // its consumer is replaced at each takeover, so it depends on committed offsets
)

const commitInterval = 500 * time.Millisecond

// siteKafka is an idempotent producer and two consumer groups.
type siteKafka struct {
	kafkaLoad
	partitions int       // of each topic
	delivered  *receipts // to either group

	stopRestarted func()

	mu        sync.Mutex
	committed map[int32]int64 // the acknowledged commits in restartedTopic
	attempted map[int32]int64 // the highest commits that were sent, whatever their outcome
	floor     map[int32]int64 // where its current consumer may begin at the earliest
	misplaced int             // partitions in which a consumer began below floor or above attempted
}

func newSiteKafka(p *plan, partitions int) *siteKafka {
	route := func(seq int64) (string, int32) {
		return []string{runningTopic, restartedTopic}[seq%2], int32(seq / 2 % int64(partitions))
	}
	return &siteKafka{kafkaLoad: kafkaLoad{p: p, idempotent: true, route: route}, partitions: partitions,
		delivered: newReceipts(p.ledger), stopRestarted: func() {}, committed: map[int32]int64{}, attempted: map[int32]int64{}}
}

func (k *siteKafka) create(ctx context.Context, primary *site) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(primary.Address(1, Kafka)))
	if err != nil {
		return err
	}
	defer c.Close()
	r := kmsg.NewPtrCreateTopicsRequest()
	for _, name := range []string{runningTopic, restartedTopic} {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, int32(k.partitions), -1
		r.Topics = append(r.Topics, t)
	}
	response, err := r.RequestWith(ctx, c)
	if err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	for _, t := range response.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return fmt.Errorf("create topic %q: %w", t.Topic, err)
		}
	}
	return nil
}

func (k *siteKafka) connect(context.Context) error {
	if err := k.startProducer(); err != nil {
		return err
	}
	k.onClose(func() { k.stopRestarted() }) // restartConsumer replaces the function
	stop, err := k.consume(k.groupOptions(runningTopic), func(r *kgo.Record) { k.delivered.add(r.Value) })
	if err != nil {
		return err
	}
	k.onClose(stop)
	return k.restartConsumer(nil)
}

func (k *siteKafka) groupOptions(topic string) []kgo.Opt {
	// With an instance ID, a new consumer replaces its predecessor without waiting for the session timeout.
	return append(k.options(), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(topic), kgo.InstanceID("drill"),
		kgo.AutoCommitInterval(commitInterval), kgo.HeartbeatInterval(requestMax))
}

// consume passes records to handle. stop ends the client as a crash would, without a last commit.
func (k *siteKafka) consume(opts []kgo.Opt, handle func(*kgo.Record)) (stop func(), err error) {
	alive, kill := context.WithCancel(context.Background())
	c, err := kgo.NewClient(append(opts, kgo.WithContext(alive), kgo.FetchMaxWait(fetchMaxWait),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		kill()
		return nil, err
	}
	stopPolling := pollRecords(c, handle)
	return sync.OnceFunc(func() {
		stopPolling()
		kill()
		c.Close()
	}), nil
}

// restartConsumer starts a new consumer of restartedTopic, and checks where it begins in the partitions of floor.
func (k *siteKafka) restartConsumer(floor map[int32]int64) error {
	k.mu.Lock()
	k.floor = maps.Clone(floor)
	k.mu.Unlock()
	skipCommit := func(context.Context, *kgo.Client, map[string][]int32) {} // which the client would attempt as it stops
	opts := append(k.groupOptions(restartedTopic), kgo.AutoCommitCallback(k.recordCommit), kgo.OnPartitionsRevoked(skipCommit))
	stop, err := k.consume(opts, func(r *kgo.Record) {
		k.delivered.add(r.Value)
		k.mu.Lock()
		defer k.mu.Unlock()
		if floor, first := k.floor[r.Partition]; first && (r.Offset < floor || r.Offset > k.attempted[r.Partition]) {
			k.misplaced++
		}
		delete(k.floor, r.Partition)
	})
	if err == nil {
		k.stopRestarted = stop
	}
	return err
}

func (k *siteKafka) recordCommit(_ *kgo.Client, request *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error) {
	accepted := map[int32]bool{}
	if err == nil {
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				accepted[p.Partition] = p.ErrorCode == 0
			}
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, t := range request.Topics {
		for _, p := range t.Partitions {
			k.attempted[p.Partition] = max(k.attempted[p.Partition], p.Offset)
			if accepted[p.Partition] {
				k.committed[p.Partition] = p.Offset
			}
		}
	}
}

// commits returns the offsets that the group of restartedTopic is known to have committed.
func (k *siteKafka) commits() map[int32]int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.committed)
}

// awaitCommits waits until the group of restartedTopic has advanced in every partition.
func (k *siteKafka) awaitCommits(ctx context.Context) error {
	before := k.commits()
	return poll(ctx, "wait for the Kafka consumer to commit", func() error {
		now := k.commits()
		for p := range int32(k.partitions) {
			if now[p] <= before[p] {
				return fmt.Errorf("partition %d of topic %q remains at offset %d", p, restartedTopic, now[p])
			}
		}
		return nil
	})
}

func (k *siteKafka) misplacedStarts() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.misplaced
}

func (k *siteKafka) readBack(from *site) (*receipts, func(), error) {
	read, reader := newReceipts(k.p.ledger), kafkaLoad{p: k.p.only(from)}
	stop, err := k.consume(append(reader.options(), kgo.ConsumeTopics(runningTopic, restartedTopic)),
		func(r *kgo.Record) { read.add(r.Value) })
	return read, stop, err
}
