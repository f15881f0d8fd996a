//go:build full

package copies

import (
	"slices"
	"strings"
	"time"

	"trine/tests/support/matrix"
	"trine/tests/support/nodes"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// idempotentRetry repeats a batch whose acknowledgment the producer has missed.
func idempotentRetry(c *cell) {
	c.createTopic()
	producer := c.newProducerID(c.run.source.Hosts[0])
	for sequence, value := range []string{"first", "second", "third"} {
		nodes.Must(c.sendBatch(producer, int32(sequence), value))(c)
	}
	c.copy()
	c.Expect("offset of the retry", nodes.Must(c.sendBatch(producer, 2, "third"))(c), "2")
	nodes.Must(c.sendBatch(producer, 3, "fourth"))(c)
	c.produce(end)
	c.Expect("records", values(c.read()), "first, second, third, fourth")
}

// runningProducer keeps an idempotent producer running. Like librdkafka's, it stops if its sequence number is refused.
func runningProducer(c *cell) {
	c.createTopic()
	producer := c.kafka(kgo.StopProducerOnDataLossDetected())
	check(c, c.tryProduce(producer, "early"))
	c.Enter(lagging)
	check(c, c.tryProduce(producer, "late"))
	c.copy()
	if c.run.column.newClients {
		producer = c.kafka()
	}
	c.Expect("send", c.tryProduce(producer, "after"), "ok")
	c.produce(end)
	c.Expect("records", values(c.read()), "early, late, after")
}

// producerOfTarget writes with a producer that was running in the second cluster before the copy. If both clusters
// issue the same IDs, it gets the ID of a producer whose records are in the topic.
func producerOfTarget(c *cell) {
	c.createTopic()
	var ids []int64
	for _, host := range c.run.source.Hosts {
		ids = append(ids, c.newProducerID(host))
	}
	theirs := slices.Min(ids)
	nodes.Must(c.sendBatch(theirs, 0, "theirs"))(c)

	home := c.run.source
	if c.run.target != nil && c.run.target.Ready(1, "?role=primary") == nil {
		home = c.run.target
	}
	ours := c.newProducerID(home.Hosts[0])
	for tries := 0; ours < theirs && tries < 100; tries++ {
		ours = c.newProducerID(home.Hosts[0])
	}
	c.copy()
	_, refusal := c.sendBatch(ours, 0, "ours")
	c.produce(end)
	c.Expect("stored if acknowledged", slices.Contains(values(c.read()), "ours") == (refusal == nil), "true")
}

func (c *cell) transactional() *kgo.Client {
	return c.kafka(kgo.TransactionalID(c.name), kgo.TransactionTimeout(10*time.Minute))
}

// transact writes one record in a transaction.
func (c *cell) transact(producer *kgo.Client, value string, outcome kgo.TransactionEndTry) error {
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	if err := c.tryProduce(producer, value); err != nil {
		return err
	}
	return producer.EndTransaction(c.Timeout(), outcome)
}

func (c *cell) readCommitted() []*kgo.Record {
	c.Helper()
	return c.read(kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

func finishedTransactions(c *cell) {
	c.createTopic()
	producer := c.transactional()
	check(c, c.transact(producer, "committed", kgo.TryCommit))
	check(c, c.transact(producer, "aborted", kgo.TryAbort))
	check(c, c.transact(producer, "also committed", kgo.TryCommit))
	c.awaitEndOffset("6") // the marker is written after the commit is acknowledged
	c.copy()
	check(c, c.transact(c.transactional(), "after", kgo.TryCommit))
	c.produce(end)
	c.Expect("committed records", offsetsAndValues(c.readCommitted()), "0 committed, 4 also committed, 6 after")
	c.Expect("all records", values(c.read()), "committed, aborted, also committed, after")
}

func (c *cell) awaitEndOffset(want string) {
	c.Helper()
	admin := c.admin()
	c.Await("end offset", func() any { return c.listed(admin.ListEndOffsets(c.Timeout(), c.name)).Offset }, want)
}

// openTransaction leaves a transaction open that has a record and a group's offset.
func openTransaction(c *cell) {
	c.createTopic()
	c.produce("before")
	producer := c.transactional()
	check(c, producer.BeginTransaction())
	check(c, c.tryProduce(producer, "open"))
	c.commitInTransaction(producer, 1)
	c.produce("behind")
	c.copy()

	admin := c.admin()
	c.Await("last stable offset", func() any { return c.listed(admin.ListCommittedOffsets(c.Timeout(), c.name)).Offset }, "1")
	outcome := matrix.Format(producer.EndTransaction(c.Timeout(), kgo.TryCommit))
	code, _, _ := strings.Cut(outcome, ":")
	c.Expect("commit", code, "ok")
	c.produce(end)
	c.Expect("committed records", values(c.readCommitted()), "before, open, behind")
	c.Await("group offset", func() any { return c.groupOffset(admin) }, "1")
}

func (c *cell) commitInTransaction(producer *kgo.Client, offset int64) {
	c.Helper()
	id, epoch, err := producer.ProducerID(c.Timeout())
	check(c, err)
	add := kmsg.AddOffsetsToTxnRequest{TransactionalID: c.name, ProducerID: id, ProducerEpoch: epoch, Group: c.name}
	check(c, kerr.ErrorForCode(nodes.Must(add.RequestWith(c.Timeout(), producer))(c).ErrorCode))
	topicID := nodes.Must(c.admin().Metadata(c.Timeout(), c.name))(c).Topics[c.name].ID
	commit := kmsg.TxnOffsetCommitRequest{TransactionalID: c.name, ProducerID: id, ProducerEpoch: epoch, Group: c.name, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: c.name, TopicID: topicID,
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}}
	check(c, kerr.ErrorForCode(nodes.Must(commit.RequestWith(c.Timeout(), producer))(c).Topics[0].Partitions[0].ErrorCode))
}

// fencedProducer lets a producer continue after another one has taken its transactional ID.
func fencedProducer(c *cell) {
	c.createTopic()
	zombie := c.transactional()
	check(c, c.transact(zombie, "first", kgo.TryCommit))
	check(c, c.transact(c.transactional(), "second", kgo.TryCommit))
	c.awaitEndOffset("4")
	c.copy()
	c.Expect("fenced", c.transact(zombie, "zombie", kgo.TryCommit) != nil, "true")
	c.produce(end)
	c.Expect("committed records", values(c.readCommitted()), "first, second")
}
