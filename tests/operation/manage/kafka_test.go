//go:build full

package manage

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/tests/support/nodes"
)

func kafka(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(cluster.Hosts[0]+":9092"))...)
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

func produce(t *testing.T, c *kgo.Client, topic string, values ...string) {
	t.Helper()
	for _, v := range values {
		check(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(v)}).FirstErr())
	}
}

// poll fails unless the next records have the given values.
func poll(t *testing.T, c *kgo.Client, want ...string) (records []*kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		for _, r := range c.PollFetches(ctx).Records() {
			got, records = append(got, string(r.Value)), append(records, r)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got records %q, want %q", got, want)
	}
	return records
}

// member joins a group with its own client ID, reads the given records and commits them.
func member(t *testing.T, group, topic string, level kgo.IsolationLevel, want ...string) *kgo.Client {
	t.Helper()
	c := kafka(t, kgo.ClientID(group), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level),
		kgo.DisableAutoCommit(), kgo.FetchMaxWait(500*time.Millisecond))
	check(t, c.CommitRecords(t.Context(), poll(t, c, want...)...))
	return c
}

func TestAnOpenTransactionIsExplainedAndAborted(t *testing.T) {
	t.Parallel()
	for name, versions := range map[string]*kversion.Versions{"v1": kversion.V3_6_0(), "v2": kversion.Stable()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testBlockedGroup(t, name, versions)
		})
	}
}

func testBlockedGroup(t *testing.T, name string, versions *kversion.Versions) {
	topic, id, blocked, idle := "orders-"+name, "pay "+name, "billing-"+name, "audit-"+name
	trine(t, 1, "topic", "create", topic, "--partitions", "1")
	plain := kafka(t)
	produce(t, plain, topic, "before")
	reader := member(t, blocked, topic, kgo.ReadCommitted(), "before")
	member(t, idle, topic, kgo.ReadUncommitted(), "before") // stays at the same offset, for another reason
	producer := kafka(t, kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.MaxVersions(versions))
	check(t, producer.BeginTransaction())
	produce(t, producer, topic, "uncommitted")
	produce(t, plain, topic, "after")

	out := await(t, 2, `Blocked by transaction "`+id+`", open for .* offset 1 in partition 0`, "group", "describe", blocked)
	if !strings.Contains(out, "trine transaction abort '"+id+"'") {
		t.Errorf("the command is missing:\n%s", out)
	}
	if out := trine(t, 2, "group", "describe", idle); strings.Contains(out, "Blocked") {
		t.Errorf("a read_uncommitted group is reported as blocked:\n%s", out)
	}
	await(t, 3, `^kafka +`+id+` +open .* `+topic+` +`+blocked+`$`, "transaction", "list")
	await(t, 1, `^`+topic+` +0 +1$`, "transaction", "describe", id)
	await(t, 1, blocked+` .*blocked by transaction "`+id+`"(?s:.*)trine transaction abort '`+id+`'`, "status")

	testPermissions(t, name, id, blocked)
	refused(t, 1, "confirm with --yes", "transaction", "abort", id)
	path := "trine/v1/transaction?protocol=kafka&started=1&id=" + strings.ReplaceAll(id, " ", "+")
	if err := cluster.API("DELETE", "guest:guest", path, "", nil); err == nil || !strings.Contains(err.Error(), "409") {
		t.Fatalf("abort of an earlier transaction: got %v, want status 409", err)
	}
	coordinator := kadm.NewClient(plain).FindTxnCoordinators(t.Context(), id)[id].NodeID
	trine(t, int(coordinator)%3+1, "transaction", "abort", id, "--yes")
	poll(t, reader, "after")
	if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("the producer committed after the abort")
	}
	refused(t, 1, "no open transaction", "transaction", "abort", id, "--yes")
}

// testPermissions checks what users without write access to an open transaction see and do.
func testPermissions(t *testing.T, name, id, group string) {
	viewer, owner := "viewer-"+name, "owner-"+name
	trine(t, 1, "user", "create", viewer, "--password", "x", "--tags", "monitoring")
	refused(t, 1, viewer, "transaction", "abort", id, "--yes", "--user", viewer+":x")
	trine(t, 1, "user", "create", owner, "--password", "x", "--tags", "management")
	trine(t, 1, "acl", "allow", owner, "--group", group)
	await(t, 1, "^No open transactions", "transaction", "list", "--user", owner+":x")
	if out := await(t, 1, "Blocked by a transaction", "group", "describe", group, "--json", "--user", owner+":x"); strings.Contains(out, id) {
		t.Errorf("the transactional ID is disclosed:\n%s", out)
	}
	err := cluster.API("POST", "guest:guest", "trine/v1/transaction/abort?protocol=kafka&started=1&id=x", "", nil)
	if err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("the route for nodes: got %v, want status 401", err)
	}
}

// TestAHangingTransactionIsAborted writes to a partition that its coordinator was not told about, as a faulty client does.
func TestAHangingTransactionIsAborted(t *testing.T) {
	t.Parallel()
	const topic, id = "hangs", "faulty"
	trine(t, 1, "topic", "create", topic, "--partitions", "1")
	c := kafka(t, kgo.MaxVersions(kversion.V3_6_0()))
	produce(t, c, topic, "before")
	reader := member(t, "behind-hanging", topic, kgo.ReadCommitted(), "before")
	_, err := kadm.NewClient(c).AlterBrokerConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "transaction.partition.verification.enable", Value: new("false")}})
	check(t, err)
	producerID, epoch, err := kafka(t, kgo.TransactionalID(id)).ProducerID(t.Context())
	check(t, err)
	var b record.Builder
	now := core.Stamp(time.Now().UnixMilli())
	b.Reset(0, 0, now)
	b.Add(&core.Record{Stamp: now, Value: []byte("hanging")})
	batch := b.Finish()
	record.SetProducer(batch, producerID, epoch, 0, true)
	topics, err := kadm.NewClient(c).ListTopics(t.Context(), topic)
	check(t, err)
	request := &kmsg.ProduceRequest{TransactionID: new(id), Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) { // until the leader has the setting
		response, err := request.RequestWith(t.Context(), c.Broker(int(topics[topic].Partitions[0].Leader)))
		check(t, err)
		if err = kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode); err == nil || time.Now().After(deadline) {
			check(t, err)
			break
		}
	}
	produce(t, c, topic, "after")

	out := await(t, 2, `^kafka +hanging/hangs/0/\d+ +hanging .* behind-hanging$`, "transaction", "list", "--state", "hanging")
	hanging := strings.Fields(out[strings.Index(out, "hanging/"):])[0]
	trine(t, 1, "user", "create", "watcher", "--password", "x", "--tags", "monitoring")
	refused(t, 1, "administrator|cluster", "transaction", "abort", hanging, "--yes", "--user", "watcher:x")
	trine(t, int(topics[topic].Partitions[0].Leader)%3+1, "transaction", "abort", hanging, "--yes")
	poll(t, reader, "after")
}

func TestAShareGroupIsDescribedResetAndDeleted(t *testing.T) {
	t.Parallel()
	const topic, group = "jobs", "workers"
	trine(t, 1, "topic", "create", topic, "--partitions", "1")
	plain := kafka(t)
	nodes.ShareFromEarliest(t, plain, group)
	produce(t, plain, topic, "a", "b", "c")
	worker := kafka(t, kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
	records := poll(t, worker, "a", "b", "c")
	records[0].Ack(kgo.AckAccept)
	check(t, worker.FlushAcks(t.Context()))

	await(t, 2, `^kafka +workers +stable +1 +2 .* share +jobs$`, "group", "list")
	await(t, 3, `^kafka share group workers: stable, 1 member(?s:.*)START OFFSET .* IN FLIGHT.*\njobs +0 +1 +3 +2 +2 `, "group", "describe", group)
	refused(t, 1, "active member", "group", "reset", group, "--to", "first")
	refused(t, 1, "1 active member", "group", "delete", group)
	worker.Close()

	await(t, 1, `: empty, 0 members`, "group", "describe", group)
	trine(t, 1, "group", "reset", group, "--to", "first")
	worker = kafka(t, kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
	poll(t, worker, "a", "b", "c")
	worker.Close()
	await(t, 1, `: empty, 0 members`, "group", "describe", group)
	trine(t, 1, "group", "delete", group)
	refused(t, 1, "not found", "group", "describe", group)
}
