package driver

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/kafka/txn"
)

// elsewhere is a node that leads nothing: its coordinators ask the node that does.
type elsewhere struct{ *fronttest.Broker }

func (elsewhere) Self() core.Peer { return core.Peer{Node: 99} }

// nodes are the desks of a partition's leader and of other nodes. The leader also runs the two coordinators. Stream
// "t/0" is partition 0 of the topic t, and "other" has no name in Kafka. The topic "new" has no streams yet.
type nodes struct {
	t      *testing.T
	ctx    context.Context
	b      *fronttest.Broker
	ts     *front.Timers
	began  time.Time
	leader *Desk
	drawn  atomic.Int64 // producer IDs begin at 100

	mu           sync.Mutex
	answer       func(*core.Stream, []byte, func([]byte, error))
	groupMarkers []Marker // that the topic "groups" has received
	log          strings.Builder
}

var errInjected = core.Fail("test", core.Unavailable, "injected failure")

func newNodes(t *testing.T) *nodes {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	n := &nodes{t: t, ctx: ctx, b: fronttest.New(), ts: &front.Timers{}, began: time.Now()}
	n.leader = n.desk(n.b)
	t.Cleanup(func() {
		cancel()
		n.leader.Close()
		n.ts.Close()
		n.b.Close()
	})
	for _, name := range []string{"t/0", "t/1", "u/0", "groups/0", "other", "state/0", "state/1"} {
		n.define(core.Definition{Name: name})
	}
	n.onAsk(n.leader.Answer)
	n.b.OnAsk("", func(s *core.Stream, body []byte, done func([]byte, error)) {
		n.mu.Lock()
		answer := n.answer
		n.mu.Unlock()
		answer(s, body, done)
	})
	n.leader.Led(0, n.stream("state/0"))
	n.leader.Led(1, n.stream("state/1"))
	return n
}

// run runs a subtest with new nodes and a fake clock.
func run(t *testing.T, name string, test func(*nodes)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newNodes(t)
			synctest.Wait()
			test(n)
			synctest.Wait()
		})
	})
}

func (n *nodes) desk(on front.Core) *Desk {
	return New(Config{Core: on, Now: n.now, Logger: slog.New(slog.NewTextHandler(n, nil)),
		Verifies:   func() bool { return true },
		Partitions: func() int32 { return 2 },
		State:      func(i int32) *core.Stream { return n.stream(fmt.Sprint("state/", i)) },
		Find: func(p txn.Partition) (*core.Stream, bool) {
			s := n.stream(fmt.Sprint(p.Topic, "/", p.Index))
			return s, s != nil || p.Topic == "new"
		},
		Name: func(s *core.Stream) (txn.Partition, bool) {
			if !strings.Contains(s.Name, "/") {
				return txn.Partition{}, false
			}
			return partitions(s.Name)[0], true
		},
		Groups: func(p txn.Partition, m *Marker, done func(txn.Marked)) bool {
			if p.Topic == "groups" {
				n.mu.Lock()
				defer n.mu.Unlock()
				n.groupMarkers = append(n.groupMarkers, *m)
				go done(txn.Marked{Last: 9})
			}
			return p.Topic == "groups"
		},
		Draw:  func(func(int64, error)) (int64, bool) { return 99 + n.drawn.Add(1), true },
		Later: func(at core.Time, do func()) { n.ts.At(n.now().Mono, at, do) }})
}

func (n *nodes) now() core.Now {
	d := time.Since(n.began)
	return core.Now{Mono: core.Second + core.Time(d), Wall: 1_000_000 + core.Stamp(d.Milliseconds())}
}

// Write collects the log.
func (n *nodes) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.Write(p)
}

// onAsk sets the function that answers questions between nodes.
func (n *nodes) onAsk(answer func(*core.Stream, []byte, func([]byte, error))) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.answer = answer
}

// fail makes an operation fail on some streams, and all others succeed.
func (n *nodes) fail(operation string, streams ...string) {
	synctest.Wait()
	n.b.Fail(func(verb, name string) error {
		if verb == operation && slices.Contains(streams, name) {
			return errInjected
		}
		return nil
	})
}

// await returns the result that a function passes to its callback, once everything that follows at once is done.
func await[T any](n *nodes, call func(done func(T))) T {
	n.t.Helper()
	defer synctest.Wait()
	var calls atomic.Int32
	result, err := front.Await(n.ctx, func(done func(T, error)) {
		call(func(result T) {
			core.Assert(calls.Add(1) == 1, "the callback was called twice")
			done(result, nil)
		})
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return result
}

// equal compares two values by their printed forms.
func (n *nodes) equal(got, want any) {
	n.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		n.t.Fatalf("\n got %v\nwant %v", got, want)
	}
}

// partitions parses a list such as "t/0 u/0".
func partitions(names string) (all []txn.Partition) {
	for _, name := range strings.Fields(names) {
		topic, index, _ := strings.Cut(name, "/")
		all = append(all, txn.Partition{Topic: topic, Index: int32(index[0] - '0')})
	}
	return all
}

func (n *nodes) stream(name string) *core.Stream { return n.b.Streams().Lookup(name) }

func (n *nodes) define(d core.Definition) {
	d.Policy = core.Single(core.FlushEach)
	n.equal(await(n, func(done func(error)) { n.b.Streams().Define(d, func(_ *core.Stream, err error) { done(err) }) }), nil)
}

func (n *nodes) alter(name string, a core.Alteration) {
	n.equal(await(n, func(done func(error)) {
		front.UpdateOnLoop(n.b.Cluster(), front.Applying(core.Change{Stream: name, Alter: &a}), done)
	}), nil)
}

type outcome func(error)

func (o outcome) Appended(_ uint64, _ core.Appended, err error) { o(err) }

// produce writes a batch with the timestamp 1 in a producer's transaction.
func (n *nodes) produce(name string, producer int64, epoch int16) {
	n.t.Helper()
	last := n.producer(name, producer)
	if last.Epoch != int32(epoch) {
		last.Sequence = -1
	}
	var b record.Builder
	b.Reset(0, 0, 1)
	b.Add(&core.Record{Stamp: 1, Value: []byte("v")})
	batch := b.Finish()
	record.SetProducer(batch, producer, epoch, last.Sequence+1, true)
	n.equal(await(n, func(done func(error)) {
		n.b.Log().Append([]core.Append{{Stream: n.stream(name).ID, Ack: core.AckCommit, Batch: batch,
			Txn: &core.TxnAppend{Begin: true, Marker: last.Marker}, To: outcome(done)}})
	}), nil)
}

func (n *nodes) producer(name string, producer int64) core.ProducerState {
	for _, p := range await(n, func(done func([]core.ProducerState)) {
		n.b.Log().Survey(core.SurveyAsk{Stream: n.stream(name).ID, Producers: true}, func(s core.Survey, _ error) { done(s.Producers) })
	}) {
		if p.Producer == producer {
			return p
		}
	}
	return core.ProducerState{Sequence: -1, Open: -1, Marker: -1}
}

// markers returns the markers of a stream, such as "commit 7/0" for producer 7 in epoch 0.
func (n *nodes) markers(name string) (all []string) {
	read := func(from core.Offset) core.ReadAnswer {
		return await(n, func(done func([]core.ReadAnswer)) {
			n.b.Log().Read(core.Read{BytesMax: 1 << 20, Parts: []core.ReadPart{{Stream: n.stream(name).ID, From: from, BytesMax: 1 << 20}}}, done)
		})[0]
	}
	for _, b := range read(read(0).Start).Batches {
		if h, _ := record.Parse(b); h.Control() {
			kind := map[record.Marker]string{record.Abort: "abort", record.Commit: "commit"}[record.MarkerOf(b)]
			all = append(all, fmt.Sprintf("%s %d/%d", kind, h.Producer, h.ProducerEpoch))
		}
	}
	return all
}

// ask sends a request to the leader's coordinator.
func (n *nodes) ask(id string, request any) any {
	n.t.Helper()
	return await(n, func(done func(any)) {
		if !n.leader.Ask(id, request, done) {
			done("no coordinator")
		}
	})
}

// open initializes a transactional ID, and writes to some partitions in its first transaction.
func (n *nodes) open(id string, version int16, names ...string) {
	producer := n.ask(id, &txn.Init{TimeoutMs: 60_000, Producer: -1}).(txn.Answer).Producer
	n.ask(id, &txn.Add{Producer: producer, Version: version, Partitions: partitions(strings.Join(names, " "))})
	for _, name := range names {
		n.produce(name, producer, 0)
	}
}

func (n *nodes) finish(id string, version int16, commit bool) {
	d := n.ask(id, &txn.Describe{}).(txn.Description)
	n.equal(n.ask(id, &txn.End{Producer: d.Producer, Epoch: d.Epoch, Version: version, Commit: commit}).(txn.Answer).Code, 0)
}

func (n *nodes) describe(id string) string {
	d := n.ask(id, &txn.Describe{}).(txn.Description)
	if d.ID == "" {
		return "unknown"
	}
	return fmt.Sprint(d.State, " ", d.Partitions)
}

// join returns the code of each partition, and the markers that the permission names.
func (n *nodes) join(d *Desk, q *txn.Add) string {
	a := await(n, func(done func(txn.Answer)) { d.Join("x", q, done) })
	var codes []int16
	for i := range q.Partitions {
		codes = append(codes, a.Of(i))
	}
	return fmt.Sprint(codes, a.Behind)
}
