//go:build full

package faults

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// TestConsumerGroupsGoOnInSingleTopicsThatAreRestored where they were when those were backed up: under another name, in
// the place of what is there, and while they have members that wait for the topic.
func TestConsumerGroupsGoOnInSingleTopicsThatAreRestored(t *testing.T) {
	c := dev(t, 3)
	http := c.Hosts[0] + ":15672"
	cl := kafka(t, c.Addresses("9092", 1))
	adm := kadm.NewClient(cl)
	commit := func(group, topic string, at int64) {
		t.Helper()
		var o kadm.Offsets
		o.Add(kadm.Offset{Topic: topic, At: at, LeaderEpoch: -1, Metadata: "noted"})
		if err := adm.CommitAllOffsets(t.Context(), group, o); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"clicks", "other"} {
		topic(t, cl, name, "in-sync")
		produce(t, cl, name, lines(0, 10))
		commit("readers", name, 7)
	}
	shares := func(topic string, n int) (first int64) {
		t.Helper()
		m := kafka(t, c.Addresses("9092", 1), kgo.ShareGroup("sharers"), kgo.ConsumeTopics(topic), kgo.ShareMaxRecords(int32(n)),
			kgo.ShareMaxRecordsStrict())
		defer m.Close() // accepts what it was given
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		rs := m.PollRecords(ctx, n).Records()
		if len(rs) != n {
			t.Fatalf("of %s the share group gets %d records", topic, len(rs))
		}
		for _, r := range rs {
			r.Ack(kgo.AckAccept)
		}
		if err := m.FlushAcks(ctx); err != nil {
			t.Fatal(err)
		}
		return rs[0].Offset
	}
	beginAt(t, cl, "sharers", "earliest")
	shares("clicks", 4)
	beginAt(t, cl, "sharers", "latest")
	c.RocketTopic(t, "trades", 1, 1, 2)
	p := c.RocketProducer(t, "traders")
	consumed := nodes.RocketSend(t, p, nodes.RocketMessages("trades", "trade 1")...)
	var in nodes.Inbox
	pc := c.RocketConsumer(t, "watchers", "trades", everyTag, &in, nil)
	in.Await(t, "trade 1")
	nodes.RocketEnd(t, pc, "trades")
	c.AwaitRocketCommit(t, "watchers", consumed)
	nodes.RocketSend(t, p, nodes.RocketMessages("trades", "trade 2")[0].WithTag("buy"))
	file := filepath.Join(t.TempDir(), "two.trinebackup")
	if out, err := nodes.Trine("backup", "create", file, "--topic", "clicks", "--topic", "trades", "--http", http); err != nil {
		t.Fatal(out, err)
	}

	// Since then groups went on, and one came that the backup does not know.
	commit("readers", "clicks", 9)
	commit("readers", "other", 8)
	commit("late", "clicks", 9)
	restore := func(args ...string) {
		t.Helper()
		out, err := nodes.Trine(append([]string{"backup", "restore", file, "--http", http}, args...)...)
		if t.Log(out); err != nil {
			t.Fatal(err)
		}
	}
	at := func(group, topic string, want int64) {
		t.Helper()
		await(t, fmt.Sprint(group, " in ", topic), func() error {
			os, err := adm.FetchOffsets(t.Context(), group)
			o, known := os.Lookup(topic, 0)
			if err != nil || known != (want >= 0) || known && (o.At != want || o.Metadata != "noted") {
				return fmt.Errorf("it is at %+v, %v, not at %d", o, err, want)
			}
			return nil
		})
	}
	restore("--topic", "clicks", "--as", "past")
	at("readers", "past", 7)
	at("readers", "clicks", 9)
	at("late", "past", -1)
	if got := shares("past", 1); got != 4 {
		t.Errorf("the share group goes on at %d", got)
	}
	restore("--topic", "clicks", "--force")
	at("readers", "clicks", 7)
	at("late", "clicks", -1)
	at("readers", "other", 8)
	restore("--topic", "trades", "--as", "old")
	var old nodes.Inbox
	reader := c.RocketConsumer(t, "watchers", "old", everyTag, &old, nil)
	old.Await(t, "trade 2")
	if m := old.Messages()[0]; m.GetTags() != "buy" {
		t.Errorf("the restored message lacks its tag: %v", m)
	}
	if err := errors.Join(reader.Shutdown(), p.Shutdown()); err != nil {
		t.Error(err)
	}

	// A topic that was deleted comes back to consumers that wait for it.
	if _, err := adm.DeleteTopic(t.Context(), "clicks"); err != nil {
		t.Fatal(err)
	}
	at("readers", "clicks", -1)
	waiting := kafka(t, c.Addresses("9092", 0), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("clicks", "other"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.MetadataMaxAge(100*time.Millisecond))
	first := func(topic string) int64 {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for ctx.Err() == nil {
			for _, r := range waiting.PollFetches(ctx).Records() {
				if r.Topic == topic {
					return r.Offset
				}
			}
		}
		t.Fatalf("of %s it gets nothing", topic)
		return 0
	}
	if got := first("other"); got != 8 {
		t.Errorf("it goes on in other at %d", got)
	}
	restore("--topic", "clicks")
	if got := first("clicks"); got != 7 {
		t.Errorf("it goes on in what was restored at %d", got)
	}
}
