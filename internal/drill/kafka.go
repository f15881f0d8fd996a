package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaLoad is one producer and one partition.
type kafkaLoad struct {
	acks       string
	idempotent bool
	majority   bool
	minimum    int  // of copies in sync; 0: 2
	unclean    bool // a copy that is not in sync may lead
	unflushed  bool // acks=all does not wait for a flush
	once       bool // without retries
	defaults   bool // the client's own
	spread     bool // the clients also use sideTopics

	p     *plan
	topic string
	route func(seq int64) (topic string, partition int32) // nil: all records go to topic
	c     *kgo.Client

	sideTopics []string
	history    *historyReader // with a fault of the bucket
	closers
}

func (k *kafkaLoad) options() []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(addresses(k.p.cluster, Kafka, k.p.at)...)}
	if k.p.ledger != nil && k.p.ledger.log != nil {
		opts = append(opts, kgo.WithLogger(kgo.BasicLogger(k.p.ledger.log, kgo.LogLevelInfo, func() string { return logTime() + " " })))
	}
	if k.defaults {
		return opts
	}
	return append(opts, kgo.DialTimeout(cmp.Or(k.p.dialTimeout, requestMax)),
		kgo.RetryBackoffFn(func(int) time.Duration { return backOffMax }),
		kgo.RequestTimeoutOverhead(requestMax), kgo.MetadataMinAge(backOffMax))
}

func (k *kafkaLoad) producer() []kgo.Opt {
	opts := append(k.options(), kgo.DefaultProduceTopic(k.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if !k.defaults {
		opts = append(opts, kgo.ProduceRequestTimeout(requestMax/2), kgo.RequestTimeoutOverhead(requestMax/2),
			kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0), kgo.MaxBufferedRecords(8*k.p.rate))
	}
	switch k.acks {
	case "0":
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()))
	case "1":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()))
	}
	if !k.idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	if k.once {
		opts = append(opts, kgo.RecordRetries(0))
	}
	return opts
}

func (k *kafkaLoad) startProducer() (err error) {
	if k.c, err = kgo.NewClient(k.producer()...); err == nil {
		k.onClose(k.c.Close)
	}
	return err
}

func (k *kafkaLoad) prepare(ctx context.Context, p *plan) error {
	k.p, k.topic = p, "drill-"+p.id
	if err := k.startProducer(); err != nil {
		return err
	}
	if err := k.create(ctx, k.topic, p.leader); err != nil {
		return err
	}
	if err := p.cluster.Lead(ctx, k.topic, p.leader); err != nil {
		return err
	}
	if err := p.cluster.Healthy(ctx, k.wants()); err != nil {
		return err
	}
	if k.spread {
		if err := k.startSideTopics(ctx); err != nil {
			return err
		}
	}
	if err := k.c.ProduceSync(ctx, &kgo.Record{Value: []byte("warm up")}).FirstErr(); err != nil || !p.consumers {
		return err
	}
	return k.startConsumer(ctx)
}

func (k *kafkaLoad) create(ctx context.Context, topic string, leader int) error {
	t := kmsg.NewCreateTopicsRequestTopic()
	replicas := k.p.replicas
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, 1, int16(replicas)
	if k.p.topology.size() == nodes { // in a larger cluster the broker chooses the nodes
		// The preferred leader stands first among a partition's nodes.
		at := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		for i := range replicas {
			at.Replicas = append(at.Replicas, int32((leader-1+i)%replicas+1))
		}
		t.NumPartitions, t.ReplicationFactor = -1, -1
		t.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{at}
	}
	settings := map[string]string{"min.insync.replicas": fmt.Sprint(cmp.Or(k.minimum, 2)),
		"unclean.leader.election.enable": fmt.Sprint(k.unclean)}
	if k.majority {
		settings["trine.mode"] = "majority"
	}
	if k.unflushed || k.p.unflushed {
		settings["flush.messages"] = fmt.Sprint(int64(math.MaxInt64))
	}
	if k.p.tiered {
		maps.Copy(settings, tieredSettings)
	}
	for name, value := range settings {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	r := kmsg.NewPtrCreateTopicsRequest()
	r.TimeoutMillis, r.Topics = 10000, []kmsg.CreateTopicsRequestTopic{t}
	resp, err := r.RequestWith(ctx, k.c)
	if err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	if e := resp.Topics[0]; e.ErrorCode != 0 && !(k.p.topology.Grow && e.ErrorCode == kerr.TopicAlreadyExists.Code) {
		return fmt.Errorf("create topic: error %d", e.ErrorCode)
	}
	return nil
}

func (k *kafkaLoad) wants() []Want {
	return []Want{{Part: k.topic, Copies: k.p.replicas, Leader: k.p.leader}}
}

// home does nothing: these clients follow the leader.
func (k *kafkaLoad) home(context.Context) error { return nil }

// told gives what became of a record: an error's name, and whether it says that
// nothing was written.
func (k *kafkaLoad) told(err error) (error, bool) {
	var said *kerr.Error
	if errors.As(err, &said) {
		return errors.New(said.Message), k.once && said == kerr.NotEnoughReplicas
	}
	return err, errors.Is(err, kgo.ErrMaxBuffered)
}

func (k *kafkaLoad) load(ctx, within context.Context) { k.produce(ctx, within, k.p.ledger, k.p.rate) }

// produce sends a ledger's messages until ctx ends, then waits for their outcomes until within ends.
func (k *kafkaLoad) produce(ctx, within context.Context, ledger *Ledger, rate int) {
	var pending sync.WaitGroup
	paced(ctx, rate, func() {
		seq, body := ledger.Next(0)
		record := &kgo.Record{Value: body}
		if k.route != nil {
			record.Topic, record.Partition = k.route(seq)
		}
		pending.Add(1)
		k.c.Produce(within, record, func(r *kgo.Record, err error) {
			defer pending.Done()
			if k.route != nil {
				ledger.Place(0, seq, fmt.Sprint(r.Topic, "/", r.Partition), r.Offset)
			}
			err, refused := k.told(err)
			if k.once && err != nil && !refused {
				k.c.ForceMetadataRefresh() // without retries, the client would keep dialing a dead leader
			}
			ledger.Told(0, seq, err, refused)
		})
	})
	if k.c.Flush(within) != nil {
		k.c.Close() // fails the remaining records
	}
	pending.Wait()
}

func (k *kafkaLoad) drain(ctx context.Context) error {
	if k.history != nil && k.history.started {
		quiet(ctx, k.p.ledger, time.Second)
		return nil
	}
	c, err := kgo.NewClient(append(k.options(), kgo.ConsumeTopics(k.topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // ends with ctx, which ends below
		quiet(ctx, k.p.ledger, time.Second)
		cancel()
	}()
	for ctx.Err() == nil {
		fs := c.PollFetches(ctx)
		fs.EachError(func(_ string, _ int32, err error) {
			if ctx.Err() == nil {
				k.p.ledger.Fail(fmt.Errorf("fetch: %w", err))
			}
		})
		fs.EachRecord(func(r *kgo.Record) {
			k.p.ledger.Read(r.Value, fmt.Sprint(r.Partition), r.Offset, false)
		})
	}
	return nil
}
