package kafka

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	shared "trine/internal/front/interop"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// putCopied changes the catalog as a link does.
func (s *server) putCopied(t *testing.T, changes ...core.Change) {
	t.Helper()
	for i := range changes {
		changes[i].Copied = true
	}
	_, err := front.Await(within(t), func(done func(core.Revision, error)) { s.core.Cluster().Put(changes, done) })
	succeed(t, err)
	s.core.Idle()
}

func (s *server) setRole(t *testing.T, prefix string, role core.Role) {
	t.Helper()
	for _, stream := range s.core.Streams().List(prefix) {
		s.putCopied(t, core.Change{Stream: stream.Name, Alter: &core.Alteration{Role: &core.RoleChange{Role: role, EpochMin: 1024, Redeliver: true}}})
	}
}

// follow makes s a standby that has copied, of each of the primary's streams, the batches that copies returns.
func (s *server) follow(t *testing.T, primary *server, copies func(stream string, batches [][]byte) [][]byte) {
	t.Helper()
	s.putCopied(t, core.Change{Key: shared.InactiveKey, Value: []byte("{}")})
	for _, source := range primary.core.Streams().List(topics.StreamPrefix) {
		d := source.Definition
		d.Role = core.RoleFollowing
		s.putCopied(t, core.Change{Define: &d})
		local := s.core.Streams().Lookup(d.Name)
		batches, err := front.Await(within(t), func(done func([][]byte, error)) {
			read := core.Read{Parts: []core.ReadPart{{Stream: source.ID, BytesMax: 1 << 20}}, BytesMax: 1 << 20}
			primary.core.Log().Read(read, func(as []core.ReadAnswer) { done(as[0].Batches, as[0].Err) })
		})
		succeed(t, err)
		for _, batch := range copies(d.Name, batches) {
			told := make(appended, 1)
			s.core.Log().Append([]core.Append{{Stream: local.ID, Ack: core.AckCommit, Batch: slices.Clone(batch),
				Copied: &core.Copied{RoleRevision: local.RoleRevision}, To: told}})
			succeed(t, <-told)
		}
	}
	for _, topic := range primary.front.topics.All() {
		d, _ := primary.core.Cluster().Get(topics.DocumentKey(topic.Name))
		s.putCopied(t, core.Change{Key: d.Key, Value: d.Value})
	}
}

func (s *server) promote(t *testing.T) {
	t.Helper()
	s.setRole(t, topics.StreamPrefix, core.RoleOwn)
	s.putCopied(t, interop.MoveProducerIDs(s.core.Cluster().Get))
	survey := monitor.New(s.core, auth.NewNodes(s.core.Cluster(), nil), []monitor.Source{s.front.monitor}, nil)
	defer survey.Close()
	link := monitor.Link{Whole: true, Selects: func(string) bool { return true }, Survey: survey}
	for range 2 { // another node may repeat it
		succeed(t, s.front.monitor.TakeOver(within(t), link, true))
	}
	s.putCopied(t, core.Change{Key: shared.InactiveKey})
}

func beforeFirstMarker(batches [][]byte) [][]byte {
	if i := slices.IndexFunc(batches, func(b []byte) bool { h, _ := record.Parse(b); return h.Control() }); i >= 0 {
		return batches[:i]
	}
	return batches
}

func throughFirstDecision(batches [][]byte) [][]byte {
	i := slices.IndexFunc(batches, func(b []byte) (decided bool) {
		_ = record.Each(b, record.UnpackedMax, func(_ core.Offset, r *core.Record) bool {
			var v kmsg.TxnMetadataValue
			decided = v.ReadFrom(r.Value) == nil && v.State == kmsg.TransactionStatePrepareCommit
			return !decided
		})
		return decided
	})
	return batches[:i+1]
}

// transact begins a transaction that writes a value to both partitions of the topic t, and an offset for the group g.
func transact(t *testing.T, producer *kgo.Client, value string, offset int64) {
	t.Helper()
	ctx := within(t)
	succeed(t, producer.BeginTransaction())
	succeed(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(value)},
		&kgo.Record{Topic: "t", Partition: 1, Value: []byte(value)}).FirstErr())
	id, epoch, err := producer.ProducerID(ctx)
	succeed(t, err)
	_, err = (&kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch, Group: "g"}).RequestWith(ctx, producer)
	succeed(t, err)
	commit := &kmsg.TxnOffsetCommitRequest{TransactionalID: "x", Group: "g", ProducerID: id, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}}}
	response, err := commit.RequestWith(ctx, producer)
	if succeed(t, err); response.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("TxnOffsetCommit: %+v", response)
	}
	time.Sleep(20 * time.Millisecond) // timestamps distinguish the transactions of version 1
}

func TestPromotionEndsTransactionsThatTheCoordinatorStateLacks(t *testing.T) {
	for name, versions := range map[string]*kversion.Versions{"version 1": kversion.V3_7_0(), "version 2": kversion.Stable()} {
		for _, offsetsEnded := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", offsets ended ", offsetsEnded), func(t *testing.T) {
				cfg := Config{OffsetsPartitions: 1, TxnPartitions: 1, Log: slog.New(slog.DiscardHandler)}
				primary, standby := serve(t, cfg), serve(t, cfg)
				primary.topic(t, "t", 2, nil)
				primary.topic(t, "hangs", 1, nil)
				options := []kgo.Opt{kgo.TransactionalID("x"), kgo.MaxVersions(versions), kgo.RecordPartitioner(kgo.ManualPartitioner())}
				producer := primary.client(t, options...)
				transact(t, producer, "decided", 1)
				succeed(t, producer.EndTransaction(within(t), kgo.TryCommit))
				for range 3 { // each raises the epoch in version 2
					transact(t, producer, "aborted", 2)
					succeed(t, producer.EndTransaction(within(t), kgo.TryAbort))
				}
				transact(t, producer, "open", 2)
				primary.hang(t, "hangs", time.Now())
				standby.follow(t, primary, func(stream string, batches [][]byte) [][]byte {
					switch {
					case strings.Contains(stream, topics.TransactionState):
						return throughFirstDecision(batches)
					case stream == "kafka/t/1", strings.Contains(stream, topics.ConsumerOffsets) && !offsetsEnded:
						return beforeFirstMarker(batches)
					}
					return batches
				})
				standby.promote(t)

				admin := kadm.NewClient(standby.client(t))
				offsets, err := admin.FetchOffsets(kadm.RequireStable(within(t)), "g")
				if err != nil || offsets["t"][0].At != 1 {
					t.Errorf("got the offsets %v, %v; want those of the decided transaction", offsets, err)
				}
				if stable, err := admin.ListCommittedOffsets(within(t), "hangs"); err != nil || stable["hangs"][0].Offset != 2 {
					t.Errorf("the unknown transaction is still open: %v, %v", stable, err)
				}
				successor := standby.client(t, options...)
				transact(t, successor, "next", 3)
				succeed(t, successor.EndTransaction(within(t), kgo.TryCommit))
				consumer := standby.client(t, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
				var got [2]string
				for ctx := within(t); !strings.HasSuffix(got[0], "next ") || !strings.HasSuffix(got[1], "next "); succeed(t, ctx.Err()) {
					consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got[r.Partition] += string(r.Value) + " " })
				}
				if want := "decided next "; got != [2]string{want, want} {
					t.Errorf("got %q, want %q in both partitions", got, want)
				}
			})
		}
	}
}

func TestPromotionMovesGroupsBackToTheEndOfTheirPartitions(t *testing.T) {
	primary, standby := serve(t, Config{OffsetsPartitions: 1}), serve(t, Config{})
	primary.topic(t, "t", 1, nil)
	client := primary.client(t)
	for range 3 {
		succeed(t, client.ProduceSync(within(t), &kgo.Record{Topic: "t"}).FirstErr())
	}
	for group, at := range map[string]int64{"ahead": 3, "behind": 0} {
		succeed(t, kadm.NewClient(client).CommitAllOffsets(within(t), group, kadm.Offsets{"t": {0: {Topic: "t", At: at}}}))
	}
	standby.follow(t, primary, func(stream string, batches [][]byte) [][]byte {
		if stream == "kafka/t/0" {
			return batches[:1]
		}
		return batches
	})
	standby.promote(t)
	for group, want := range map[string]int64{"ahead": 1, "behind": 0} {
		if offsets, err := kadm.NewClient(standby.client(t)).FetchOffsets(within(t), group); err != nil || offsets["t"][0].At != want {
			t.Errorf("group %s: got %v, %v; want offset %d", group, offsets, err, want)
		}
	}
}

func TestPromotionRemovesTheMembersOfGroups(t *testing.T) {
	cfg := Config{OffsetsPartitions: 1}
	cfg.Groups.Consumers.SessionMs = 600_000
	primary, standby := serve(t, cfg), serve(t, cfg)
	primary.topic(t, "t", 1, nil)
	succeed(t, primary.client(t).ProduceSync(within(t), &kgo.Record{Topic: "t"}).FirstErr())
	groups := [][]kgo.Opt{{kgo.ConsumerGroup("classic"), kgo.SessionTimeout(10 * time.Minute)}, {kgo.ConsumerGroup("consumer"), kgo.ServerSideBalancer()}}
	consume := func(s *server) {
		for _, options := range groups {
			succeed(t, s.client(t, append(options, kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())...).PollFetches(within(t)).Err())
		}
	}
	consume(primary)
	standby.follow(t, primary, func(_ string, batches [][]byte) [][]byte { return batches })
	standby.promote(t)
	for ctx, members := within(t), 1; members > 0; time.Sleep(time.Millisecond) {
		all, err := standby.front.monitor.Groups(ctx)
		succeed(t, err)
		members = 0
		for _, g := range all {
			members += g.MemberCount
		}
	}
	consume(standby)
}

func TestCoordinatorsContinueAfterACanceledSwitch(t *testing.T) {
	s := serve(t, Config{OffsetsPartitions: 1, TxnPartitions: 1})
	s.topic(t, "t", 2, nil)
	producer := s.client(t, kgo.TransactionalID("x"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	transact(t, producer, "open", 1)
	s.putCopied(t, core.Change{Key: shared.InactiveKey, Value: []byte("{}")})
	s.setRole(t, topics.StreamPrefix, core.RoleFenced)
	if len(s.front.groups.Coordinators()) > 0 {
		t.Error("a group coordinator runs on a fenced stream")
	}
	s.putCopied(t, core.Change{Key: shared.InactiveKey})
	s.setRole(t, topics.StreamPrefix, core.RoleOwn)
	succeed(t, producer.EndTransaction(within(t), kgo.TryCommit))
	admin, ctx := kadm.NewClient(s.client(t)), within(t)
	for at := int64(0); at != 1; time.Sleep(time.Millisecond) { // the marker follows the response
		offsets, err := admin.FetchOffsets(ctx, "g")
		succeed(t, err)
		at = offsets["t"][0].At
	}
}

func TestMarkerForAReadOnlyPartitionWaitsOnlyForOpenRecords(t *testing.T) {
	s := serve(t, Config{TxnPartitions: 1})
	s.topic(t, "written", 1, nil)
	s.topic(t, "added", 1, nil)
	ctx, producer := within(t), s.client(t, kgo.TransactionalID("x"), kgo.MaxVersions(kversion.V3_7_0()))
	succeed(t, producer.BeginTransaction())
	succeed(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "written"}).FirstErr())
	id, epoch, err := producer.ProducerID(ctx)
	succeed(t, err)
	_, err = (&kmsg.AddPartitionsToTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "added", Partitions: []int32{0}}}}).RequestWith(ctx, producer)
	succeed(t, err)
	s.setRole(t, "kafka/written/", core.RoleFenced)
	s.setRole(t, "kafka/added/", core.RoleFenced)
	succeed(t, producer.EndTransaction(ctx, kgo.TryCommit))
	awaitIncomplete := func(want string) {
		t.Helper()
		for got := "?"; got != want; time.Sleep(time.Millisecond) {
			succeed(t, ctx.Err())
			incomplete, _ := s.front.transactions.Driver.Incomplete(ctx)
			if got = ""; len(incomplete) > 0 {
				got = fmt.Sprint(incomplete[0].Partitions)
			}
		}
	}
	awaitIncomplete("[{written 0}]")
	s.setRole(t, "kafka/written/", core.RoleOwn)
	awaitIncomplete("")
}

func TestMovedProducerIDsReplaceTheReservedBlock(t *testing.T) {
	s := serve(t, Config{})
	newID := func() int64 {
		id, _, err := s.client(t).ProducerID(within(t))
		succeed(t, err)
		return id
	}
	before := newID()
	s.putCopied(t, interop.MoveProducerIDs(s.core.Cluster().Get))
	if after := newID(); after < before+1<<32 || after < 1<<40 || after > 1<<53 {
		t.Errorf("got the producer IDs %d and %d", before, after)
	}
}
