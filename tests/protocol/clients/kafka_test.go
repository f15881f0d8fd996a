package clients

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sharedFromTheStart has a share group begin with the first record, not with the next.
func sharedFromTheStart(t *testing.T, cl *kgo.Client, group string) {
	t.Helper()
	q, r, start := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource(), "earliest"
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: &start}}
	q.Resources = append(q.Resources, r)
	if a, err := q.RequestWith(t.Context(), cl); err != nil || a.Resources[0].ErrorCode != 0 {
		t.Fatal(err, a)
	}
}

func franzReadShared(addresses, group string, n int, streams []string) (all []message, err error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses, ",")...), kgo.ShareGroup(group),
		kgo.ConsumeTopics(streams...))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for len(all) < n {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil && !resetWhileJoining(err) {
			return nil, fmt.Errorf("after %d of %d: %w", len(all), n, err)
		}
		f.EachRecord(func(r *kgo.Record) {
			all = append(all, message{r.Topic, fmt.Sprint(r.Partition), r.Offset, string(r.Key), string(r.Value)})
			r.Ack(kgo.AckAccept)
		})
	}
	return all, cl.FlushAcks(ctx)
}

// createTopic makes a topic of three partitions, which so many nodes lead.
func createTopic(t *testing.T, topic, mode string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses("9092", 0), ",")...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	_, err = kadm.NewClient(cl).CreateTopic(ctx, 3, 3, map[string]*string{"trine.mode": &mode},
		topic)
	if err != nil {
		t.Fatal(err)
	}
}

func franzWrite(addresses, stream, by string, n int, opts ...kgo.Opt) error {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(addresses, ",")...))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var failed error
	for i := range n {
		r := &kgo.Record{Topic: stream, Key: []byte(key(i)), Value: []byte(text(by, i))}
		cl.Produce(ctx, r, func(_ *kgo.Record, err error) { failed = errors.Join(failed, err) })
	}
	return errors.Join(cl.Flush(ctx), failed)
}

func franzRead(addresses, group string, n int, streams []string) (all []message, err error) {
	return franzReadBy(addresses, group, n, streams)
}

func franzReadBy(addresses, group string, n int, streams []string, opts ...kgo.Opt) (all []message, err error) {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(addresses, ",")...),
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(streams...), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for len(all) < n {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			return nil, fmt.Errorf("after %d of %d: %w", len(all), n, err)
		}
		f.EachRecord(func(r *kgo.Record) {
			all = append(all, message{r.Topic, fmt.Sprint(r.Partition), r.Offset, string(r.Key),
				string(r.Value)})
		})
	}
	if err := cl.CommitUncommittedOffsets(ctx); err != nil {
		return nil, err
	}
	return all, committed(ctx, cl, group, n)
}

// resetWhileJoining reports whether a group's connection was reset before its dial returned. A cluster resets new
// connections while it changes roles. The client reports that as an error, and joins the group again.
func resetWhileJoining(err error) bool {
	_, joining := errors.AsType[*kgo.ErrGroupSession](err)
	dial, _ := errors.AsType[*net.OpError](err)
	return joining && dial != nil && dial.Op == "dial" && errors.Is(err, syscall.ECONNRESET)
}

// committed is nil once the group's offsets sum up to n.
func committed(ctx context.Context, cl *kgo.Client, group string, n int) error {
	offsets, err := kadm.NewClient(cl).FetchOffsets(ctx, group)
	if err != nil {
		return err
	}
	sum := int64(0)
	offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
	if sum != int64(n) {
		return fmt.Errorf("group %s: %d messages committed, not %d", group, sum, n)
	}
	return nil
}

func kcatWrite(addresses, stream, by string, n int) error {
	var in strings.Builder
	for i := range n {
		fmt.Fprintf(&in, "%s\t%s\n", key(i), text(by, i))
	}
	_, err := outside(in.String(), "kcat", "-P", "-b", addresses, "-t", stream, "-K", `\t`,
		"-X", "acks=all", "-X", "enable.idempotence=true", "-z", "lz4")
	return err
}

func kcatRead(addresses, group string, n int, streams []string) ([]message, error) {
	out, err := outside("", append([]string{"kcat", "-q", "-b", addresses, "-X",
		"auto.offset.reset=earliest", "-c", fmt.Sprint(n), "-f", `%t\t%p\t%o\t%k\t%s\n`,
		"-G", group}, streams...)...)
	if err != nil {
		return nil, err
	}
	return parse(out)
}

// copiesOf gives how many copies a topic has, and how many must be in sync.
func copiesOf(t *testing.T, cl *kgo.Client, topic string) (copies int, min string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	admin := kadm.NewClient(cl)
	topics, err := admin.ListTopics(ctx, topic)
	if err != nil || topics[topic].Err != nil {
		t.Fatalf("list %s: %v, %v", topic, err, topics[topic].Err)
	}
	settings, err := admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range settings[0].Configs {
		if s.Key == "min.insync.replicas" {
			min = s.MaybeValue()
		}
	}
	return len(topics[topic].Partitions[0].Replicas), min
}

// firstBatch fetches the first record batch of a topic's only partition, as it is stored.
func firstBatch(t *testing.T, topic string) (b kmsg.RecordBatch) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses("9092", 0), ",")...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	topics, err := kadm.NewClient(cl).ListTopics(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	r := kmsg.NewFetchRequest()
	r.MaxBytes = 1 << 20
	p := kmsg.NewFetchRequestTopicPartition()
	p.PartitionMaxBytes, p.CurrentLeaderEpoch = 1<<20, -1
	r.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: topics[topic].ID,
		Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	a, err := cl.Broker(int(topics[topic].Partitions[0].Leader)).RetriableRequest(ctx, &r)
	if err != nil {
		t.Fatal(err)
	}
	raw := a.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
	if len(raw) < 61 {
		t.Fatalf("%s: %d bytes of batches", topic, len(raw))
	}
	if err := b.ReadFrom(raw[:12+binary.BigEndian.Uint32(raw[8:])]); err != nil {
		t.Fatal(err)
	}
	return b
}
