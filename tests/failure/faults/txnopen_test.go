package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestAnOpenTransactionOutlivesItsCoordinator kills the coordinator right after a producer's next transaction has
// begun, which is before it has a record. Then one producer commits, and the next is replaced without a word.
func TestAnOpenTransactionOutlivesItsCoordinator(t *testing.T) {
	b := threeBrokers(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	admin := kadm.NewClient(kafka(t, b.seeds))
	if _, err := admin.CreateTopic(ctx, 3, 3, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	producer := func() *kgo.Client {
		return kafka(t, b.seeds, kgo.TransactionalID("x"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequestRetries(1000))
	}
	var want []string
	begin := func(cl *kgo.Client, name string) (texts []string) {
		t.Helper()
		var rs []*kgo.Record
		for p := range int32(3) {
			texts = append(texts, fmt.Sprint(name, " ", p))
			rs = append(rs, &kgo.Record{Topic: "orders", Partition: p, Value: []byte(texts[p])})
		}
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := cl.ProduceSync(ctx, rs...).FirstErr(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		return texts
	}
	commit := func(cl *kgo.Client, texts []string) {
		t.Helper()
		if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
			t.Fatalf("%s: %v", texts[0], err)
		}
		want = append(want, texts...)
	}
	cl := producer()
	for _, commits := range []bool{true, false} {
		commit(cl, begin(cl, fmt.Sprint("first ", commits)))
		var coordinator kadm.FindCoordinatorResponse
		await(t, "a coordinator", func() error {
			coordinator = admin.FindTxnCoordinators(ctx, "x")["x"]
			return coordinator.Err
		})
		commit(cl, begin(cl, fmt.Sprint("second ", commits)))
		open := begin(cl, fmt.Sprint("open ", commits))
		if b.do("kill", int(coordinator.NodeID)); commits {
			awaitOtherCoordinator(t, b, "x", coordinator.NodeID)
			forgetBroker(t, b, cl, coordinator.NodeID)
			commit(cl, open)
			b.do("start", int(coordinator.NodeID))
		}
	}
	cl = producer()
	commit(cl, begin(cl, "last"))

	reader := kafka(t, b.seeds, kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("read %q, committed %q", got, want)
	}
}

// awaitOtherCoordinator waits until no running broker names a killed one as the coordinator of a transactional ID.
// franz-go does not retry a request if the lookup that follows a refused connection returns the same broker.
func awaitOtherCoordinator(t *testing.T, b brokers, id string, killed int32) {
	t.Helper()
	for i, address := range strings.Split(b.seeds, ",") {
		if int32(i+1) == killed {
			continue
		}
		broker := kafka(t, address).SeedBrokers()[0]
		await(t, "a new coordinator on "+address, func() error {
			request := kmsg.NewPtrFindCoordinatorRequest()
			request.CoordinatorType, request.CoordinatorKeys = 1, []string{id}
			response, err := request.RequestWith(t.Context(), broker)
			if err == nil && response.Coordinators[0].NodeID == killed {
				return fmt.Errorf("the coordinator is still node %d", killed)
			}
			return err
		})
	}
}

// forgetBroker keeps a client from sending its lookups to a killed broker. franz-go chooses their targets at random, and
// fails a commit if it chooses that broker several times in a row.
func forgetBroker(t *testing.T, b brokers, cl *kgo.Client, killed int32) {
	t.Helper()
	running := slices.Delete(strings.Split(b.seeds, ","), int(killed-1), int(killed))
	if err := cl.UpdateSeedBrokers(running...); err != nil {
		t.Fatal(err)
	}
	await(t, "metadata without the killed broker", func() error {
		cl.ForceMetadataRefresh()
		if known := len(cl.DiscoveredBrokers()); known != len(running) {
			return fmt.Errorf("the client knows %d brokers", known)
		}
		return nil
	})
}
