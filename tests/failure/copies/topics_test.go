//go:build full

package copies

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

// compaction copies a partition that has gaps and a tombstone.
func compaction(c *cell) {
	c.createTopic("cleanup.policy=compact", "segment.ms=1000", "max.compaction.lag.ms=1000", "min.cleanable.dirty.ratio=0.01",
		"flush.ms=3600000") // with the default flush, a node begins a compaction only once per minute
	write := func(records ...*kgo.Record) { check(c, c.kafka().ProduceSync(c.Timeout(), records...).FirstErr()) }
	read := func() any {
		return matrix.Describe(c.read(), func(r *kgo.Record) string {
			if r.Value == nil {
				return fmt.Sprintf("%d %s deleted", r.Offset, r.Key)
			}
			return fmt.Sprintf("%d %s=%s", r.Offset, r.Key, r.Value)
		})
	}
	write(kgo.KeyStringRecord("a", "old"), kgo.KeyStringRecord("b", "old"))
	write(kgo.KeyStringRecord("c", "old"), kgo.KeyStringRecord("a", "new"))
	write(&kgo.Record{Key: []byte("b")}, &kgo.Record{Key: []byte("empty"), Value: []byte{}}, kgo.KeyStringRecord(end, end))
	const compacted = "2 c=old, 3 a=new, 4 b deleted, 5 empty="
	c.Await("records", read, compacted)
	c.copy()
	c.Await("records", read, compacted) // each replica compacts on its own
	c.awaitEndOffset("7")
	settings := map[string]string{}
	for _, setting := range nodes.Must(c.admin().DescribeTopicConfigs(c.Timeout(), c.name))(c)[0].Configs {
		settings[setting.Key] = setting.MaybeValue()
	}
	c.Expect("settings", []string{settings["cleanup.policy"], settings["max.compaction.lag.ms"]}, "compact, 1000")
}

// deletedRecords starts a partition in the middle of a batch, and looks up records by their timestamps.
func deletedRecords(c *cell) {
	c.createTopic()
	first := time.Now().Add(-time.Hour).Truncate(time.Second)
	var batch []*kgo.Record
	for i := range 5 {
		batch = append(batch, &kgo.Record{Value: fmt.Append(nil, "minute-", i), Timestamp: first.Add(time.Duration(i) * time.Minute)})
	}
	check(c, c.kafka(kgo.ProducerLinger(time.Second)).ProduceSync(c.Timeout(), batch...).FirstErr())
	check(c, nodes.Must(c.admin().DeleteRecords(c.Timeout(), kadm.Offsets{c.name: {0: {Topic: c.name, At: 2}}}))(c).Error())
	c.copy()
	c.produce(end)
	admin := c.admin()
	c.Expect("start offset", c.listed(admin.ListStartOffsets(c.Timeout(), c.name)).Offset, "2")
	c.Expect("offset by time", c.listed(admin.ListOffsetsAfterMilli(c.Timeout(), batch[3].Timestamp.UnixMilli(), c.name)).Offset, "3")
	c.Expect("records", offsetsAndValues(c.read()), "2 minute-2, 3 minute-3, 4 minute-4")
}

// quietPartition positions a consumer at the end of a partition, in a leader epoch that has no records. Clients
// validate such a position after the next change of the leader.
func quietPartition(c *cell) {
	c.createTopic()
	c.produce("old", "old")
	admin := c.admin()
	leader := func() int {
		return int(nodes.Must(admin.Metadata(c.Timeout(), c.name))(c).Topics[c.name].Partitions[0].Leader)
	}
	next := leader()%3 + 1
	check(c, c.run.source.Move("kafka/"+c.name+"/0", next, next%3+1, (next+1)%3+1))
	c.Await("leader", func() any { return leader() }, fmt.Sprint(next))
	var position kadm.ListedOffset
	site.Eventually(c.T, func() error {
		offsets, err := admin.ListEndOffsets(c.Timeout(), c.name)
		if position = offsets[c.name][0]; err != nil {
			return err
		}
		return offsets.Error()
	})
	c.copy()

	epochs := nodes.Must(c.admin().OffsetForLeaderEpoch(c.Timeout(), kadm.OffsetForLeaderEpochRequest{c.name: {0: position.LeaderEpoch}}))(c)
	c.Expect("end of the epoch", epochs[c.name][0].EndOffset, "2")
	c.produce("new", end)
	consumer := c.kafka(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		c.name: {0: kgo.NewOffset().At(position.Offset).WithEpoch(position.LeaderEpoch)}}))
	c.Expect("records", values(c.pollToEnd(consumer)), "new")
}

// groupOffset returns the committed offset of the row's group, or "none".
func (c *cell) groupOffset(admin *kadm.Client) any {
	offsets, err := admin.FetchOffsets(c.Timeout(), c.name)
	if committed, ok := offsets.Lookup(c.name, 0); err == nil && ok {
		return committed.At
	}
	return "none"
}

func groupOffsets(c *cell) {
	c.createTopic()
	c.produce("consumed", "consumed", "unread")
	join := func() *kgo.Client {
		return c.kafka(kgo.ConsumerGroup(c.name), kgo.ConsumeTopics(c.name), kgo.DisableAutoCommit())
	}
	member := join()
	for range 2 {
		check(c, member.CommitRecords(c.Timeout(), member.PollRecords(c.Timeout(), 1).Records()...))
	}
	member.Close()
	c.copy()
	c.produce("after", end)
	c.Expect("records", values(c.pollToEnd(join())), "unread, after")
	c.Expect("group offset", c.groupOffset(c.admin()), "2")
}

// runningConsumer keeps a member of a group with the consumer protocol running.
func runningConsumer(c *cell) {
	c.createTopic()
	join := func() *kgo.Client {
		return c.kafka(kgo.ConsumerGroup(c.name), kgo.ConsumeTopics(c.name), kgo.DisableAutoCommit(), kgo.ServerSideBalancer())
	}
	member := join()
	c.produce("consumed", end)
	c.pollToEnd(member)
	check(c, member.CommitUncommittedOffsets(c.Timeout()))
	if c.run.column.newClients {
		member.Close()
	}
	c.copy()
	if c.run.column.newClients {
		member = join()
	}
	c.produce("after")
	var received []string
	c.Await("records", func() any {
		// An error means that the member has to join again, which the client does by itself.
		received = append(received, values(member.PollFetches(c.Timeout()).Records())...)
		return slices.Compact(received) // it may join again before it has committed the record
	}, "after")
	admin := c.admin()
	c.Await("group offset", func() any {
		ctx, cancel := context.WithTimeout(c.Context(), 100*time.Millisecond)
		defer cancel()
		member.PollFetches(ctx)
		_ = member.CommitUncommittedOffsets(c.Timeout()) // repeated until the offset is there
		return c.groupOffset(admin)
	}, "3")
}

// shareGroup leaves a released record between records that are accepted or rejected.
func shareGroup(c *cell) {
	c.createTopic()
	nodes.ShareFromEarliest(c.T, c.kafka(), c.name)
	c.produce("accepted", "released", "rejected", "accepted", end)
	join := func() *kgo.Client { return c.kafka(kgo.ShareGroup(c.name), kgo.ConsumeTopics(c.name)) }
	member, outcomes := join(), map[string]kgo.AckStatus{"accepted": kgo.AckAccept, "released": kgo.AckRelease, "rejected": kgo.AckReject}
	for _, record := range c.pollToEnd(member) {
		record.Ack(outcomes[string(record.Value)])
	}
	check(c, member.FlushAcks(c.Timeout()))
	member.Close() // releases the end
	c.copy()
	c.Expect("records", matrix.Describe(c.pollToEnd(join()), func(r *kgo.Record) string {
		if r.DeliveryCount() > 1 {
			return string(r.Value) + " again"
		}
		return string(r.Value)
	}), "released again")
}

// sharedTopic writes and reads one topic with all three protocols.
func sharedTopic(c *cell) {
	c.createTopic()
	c.administer("stream", "share", "kafka/"+c.name, "--with", "amqp,rocketmq")
	c.produce("kafka")
	c.publish(c.channel(), c.name, "amqp")
	c.sendRocket("rocketmq")
	c.copy()
	c.publish(c.channel(), c.name, "after")
	c.sendRocket(end)
	const all = "kafka, amqp, rocketmq, after"
	c.Expect("Kafka records", values(c.read()), all)
	c.Expect("AMQP messages", c.readStream(), all)
	c.Await("RocketMQ messages", func() any { return c.pull(c.name) }, all+", "+end)
}
