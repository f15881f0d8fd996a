package outbox_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/outbox"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/shardtest"
)

var (
	equal = shardtest.Equal
	log   = core.Definition{Policy: core.Mirror(2, core.FlushEach)}
	plain = core.Definition{Policy: log.Policy, Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}}
)

// fixture is a node with one stream. It implements core.Appender, outbox.Leader and outbox.Consumers.
type fixture struct {
	*shardtest.Node
	box            outbox.Outbox
	def            *core.Stream
	results, calls []string
	local          []*core.Enter
	refusal        *core.Error // of the local leader
	consumers      bool
	patient        bool // the last local batch
	checks         int  // calls of Busy
}

func (f *fixture) Appended(_ uint64, a core.Appended, err error) {
	f.results = append(f.results, map[bool]string{true: fmt.Sprint(a.Base), false: core.KindOf(err).String()}[err == nil])
}

func (f *fixture) AppendLocal(m *core.Enter, to core.Appender, _ core.Time, patient bool) {
	f.local, f.patient = append(f.local, m), patient
	to.Appended(0, core.Appended{}, f.refusal.OrNil())
}

func (f *fixture) Submit(*core.Append)             { f.calls = append(f.calls, "submit") }
func (f *fixture) Reset(unregister bool)           { f.calls = append(f.calls, fmt.Sprint("reset ", unregister)) }
func (f *fixture) Register()                       { f.calls = append(f.calls, "register") }
func (f *fixture) Flush()                          {}
func (f *fixture) Busy() (bool, bool)              { f.checks++; return false, f.consumers }
func (f *fixture) Close(*core.Stream, *core.Error) { f.calls = append(f.calls, "close") }

func newFixture(t *testing.T, def core.Definition, at ...core.NodeID) *fixture {
	f := &fixture{Node: shardtest.NewNode(t, 3)}
	ownsAll := func(core.StreamID) bool { return true }
	f.box, f.def = outbox.New(f.Env, &f.box, ownsAll, f, func(*outbox.Route) outbox.Consumers { return f }), f.Define(def, at...)
	return f
}

// add appends one request, by default with two records.
func (f *fixture) add(a core.Append) {
	a.Stream, a.To = cmp.Or(a.Stream, f.def.ID), f
	if a.Records == nil && a.Batch == nil {
		a.Records = make([]core.Record, 2)
	}
	f.box.Append([]core.Append{a})
}

// sent flushes the outbox, and checks each batch's receiver, predecessor and first sequence number.
func (f *fixture) sent(when, want string) []shardtest.Request[core.Enter] {
	f.T.Helper()
	f.box.Flush()
	requests, got := shardtest.Requests[core.Enter](f.Node), []string{}
	for _, r := range requests {
		h, _ := record.Parse(r.Body.Batch)
		got = append(got, fmt.Sprint(r.To, ":", r.Body.After, "<", h.Sequence))
	}
	equal(f.T, when, got, want)
	return requests
}

// three sends three batches to node 2.
func (f *fixture) three() (all []shardtest.Request[core.Enter]) {
	for _, want := range []string{"[2:-1<0]", "[2:1<2]", "[2:3<4]"} {
		f.add(core.Append{})
		all = append(all, f.sent("new batch", want)...)
	}
	return all
}

func (f *fixture) expect(when string, want ...any) {
	f.T.Helper()
	f.Answer()
	equal(f.T, when, f.results, want)
	f.results = nil
}

func stored(base core.Offset) *core.Entered {
	return &core.Entered{Appended: core.Appended{Base: base}}
}

func TestRequestsOfOneStepShareABatch(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.add(core.Append{Ack: core.AckNone})
	f.add(core.Append{Ack: core.AckLeader})
	equal(t, "touched", f.box.Touched(), true)
	r := f.sent("first", "[2:-1<0]")[0]
	r.Reply(stored(10))
	f.expect("offsets", 10, 12)
	equal(t, "level", r.Body.Ack, core.AckLeader)
	f.add(core.Append{})
	f.add(core.Append{})
	f.sent("second", "[2:3<4]")[0].Refuse(core.Duplicate)
	f.expect("duplicate", -1, -1)
}

func TestSomeRequestsGetABatchOfTheirOwn(t *testing.T) {
	named, limited := core.Append{Named: &core.NamedBatch{Producer: "p", Last: 2}}, core.Definition{Policy: log.Policy, Queue: &core.QueueSettings{LengthMax: 5}}
	sized := func(n int) core.Append { return core.Append{Records: []core.Record{{Value: make([]byte, n)}}} }
	for name, tt := range map[string]struct {
		def           core.Definition
		first, second core.Append
		batches       int
	}{
		"another timeout":    {log, core.Append{}, core.Append{WaitMax: 1}, 2},
		"named first":        {log, named, core.Append{}, 2},
		"named second":       {log, core.Append{}, named, 2},
		"length limit":       {limited, core.Append{}, core.Append{}, 2},
		"the most records":   {log, core.Append{}, core.Append{Records: make([]core.Record, 1022)}, 1},
		"too many records":   {log, core.Append{}, core.Append{Records: make([]core.Record, 1023)}, 2},
		"after a large one":  {log, sized(256 << 10), core.Append{}, 2},
		"before a large one": {log, core.Append{}, sized(300 << 10), 1},
		"before a huge one":  {log, core.Append{}, sized(core.PeerPayloadBytesMax), 2},
	} {
		f := newFixture(t, tt.def, 2, 3)
		f.add(tt.first)
		f.add(tt.second)
		f.box.Flush()
		equal(t, name, len(f.Take().Sends), tt.batches)
	}
}

func TestInvalidRequestsAreRefusedAndBatchesPassedOn(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.add(core.Append{Stream: 99})
	f.add(core.Append{Named: &core.NamedBatch{}})
	f.add(core.Append{Named: &core.NamedBatch{Producer: "p"}, Records: []core.Record{}})
	f.add(core.Append{Records: slices.Repeat([]core.Record{{Value: make([]byte, 1<<20)}}, core.UnpackedBytesMax>>20)})
	f.add(core.Append{Stream: 99, Batch: []byte{1}})
	f.expect("errors", core.NotExist, core.Invalid, core.Invalid, core.TooLarge)
	equal(t, "calls", f.calls, "[submit]")
}

func TestBatchesAreResentInOrderUntilTheirOutcomeIsKnown(t *testing.T) {
	for _, kind := range []core.Kind{core.NotLeader, core.Unknown, core.Shut, core.Fenced, core.OutOfOrder} {
		f := newFixture(t, log, 2, 3)
		first := f.three()
		first[0].Reply(stored(0))
		first[2].Refuse(kind)
		f.Advance(rpc.RetryDelay - 1)
		f.sent("during the pause", "[]")
		f.Advance(1)
		second := f.sent(kind.String(), "[2:1<2 2:3<4]")
		first[1].Refuse(core.Denied) // of an earlier attempt
		second[0].Reply(stored(2))
		second[1].Reply(stored(4))
		f.expect("results", 0, 2, 4)
	}
}

func TestBatchesAfterARefusedOneFollowItsPredecessor(t *testing.T) {
	for kind, want := range map[core.Kind]string{core.Invalid: "[2:1<4]", core.Full: "[]"} {
		f := newFixture(t, log, 2, 3)
		f.three()[1].Refuse(kind)
		f.expect("refused", kind)
		f.sent("resent", want)
	}
}

func TestOutboxContinuesIfTheLeaderHasLostAcknowledgedBatches(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	sent := f.three()
	sent[0].Reply(stored(0))
	sent[1].Refuse(core.OutOfOrder)
	f.Advance(rpc.RetryDelay)
	f.sent("after the loss", "[2:-1<2 2:3<4]")[0].Refuse(core.OutOfOrder)
	equal(t, "log entries", len(f.Logged()), 1)
}

func TestRouteFollowsTheNewestReachableLeader(t *testing.T) {
	f := newFixture(t, core.Definition{Policy: core.Primary(2, core.FlushEach), Queue: plain.Queue}, 2, 3)
	lead := func(leader core.NodeID, epoch core.Epoch) {
		f.def.Leader, f.def.Epoch, f.calls = leader, epoch, nil
		f.box.LeaderChanged(f.def)
	}
	f.add(core.Append{})
	equal(t, "first attempt", f.sent("first leader", "[2:-1<0]")[0].Body.Tried, 0)
	lead(2, 1)
	equal(t, "same leader", f.calls, "[]")
	lead(2, 2)
	equal(t, "later attempt", f.sent("new epoch", "[2:-1<0]")[0].Body.Tried, 1)
	equal(t, "consumers", f.calls, "[reset true register]")
	lead(3, 1)
	f.box.Lookup(f.def.ID).Resolve()
	f.sent("older epoch", "[]")
	f.Disconnect(3)
	lead(3, 3)
	f.box.Tick()
	f.sent("unreachable", "[]")
	f.Peers.Connect(f.Peers.Get(3), shardtest.Process(3))
	f.box.Tick()
	f.sent("reachable", "[3:-1<0]")
}

func TestLocalLeaderGetsACopyOfABatchThatItHasSeen(t *testing.T) {
	f := newFixture(t, log, 1, 2)
	f.refusal = &core.Error{Kind: core.Unavailable}
	f.add(core.Append{})
	f.add(core.Append{WaitMax: 1})
	f.box.Flush()
	f.refusal = nil
	f.Advance(rpc.RetryDelay)
	f.box.Flush()
	f.expect("results", 0, 0)
	equal(t, "attempts", len(f.local), 3)
	equal(t, "attempts share their data", &f.local[0].Batch[0] == &f.local[1].Batch[0], false)
}

func TestSmallBatchesOfABusyQueueLinger(t *testing.T) {
	for name, tt := range map[string]struct {
		def     core.Definition
		request core.Append
		want    int
	}{
		"queue":            {plain, core.Append{Linger: true}, 16},
		"a client waits":   {plain, core.Append{}, 20},
		"large":            {plain, core.Append{Linger: true, Records: []core.Record{{Value: make([]byte, 16<<10)}}}, 20},
		"log":              {log, core.Append{Linger: true}, 20},
		"only one replica": {core.Definition{Policy: core.Single(core.FlushEach), Queue: plain.Queue}, core.Append{Linger: true}, 20},
	} {
		f := newFixture(t, tt.def, []core.NodeID{2, 3}[:tt.def.Policy.Copies]...)
		for range 20 {
			f.add(tt.request)
			f.box.Flush()
		}
		f.Advance(outbox.LingerInterval - 1)
		f.box.Flush()
		equal(t, name, len(f.Take().Sends), tt.want)
		f.Advance(1)
		f.box.Flush()
		equal(t, name+", after the interval", len(f.Take().Sends), min(1, 20-tt.want))
	}
}

func TestConsumersRegisterAgainWithACurrentLeaseOrANewConnection(t *testing.T) {
	f := newFixture(t, plain, 2, 3)
	r := f.box.Route(f.def.ID)
	f.calls, f.consumers = nil, true
	f.LoseLease()
	r.AwaitLease()
	f.box.Tick()
	f.box.LeaseRenewed()
	equal(t, "without a lease", f.calls, "[]")
	f.RenewLease()
	f.box.LeaseRenewed()
	f.box.LeaseRenewed()
	f.Disconnect(2)
	f.Advance(core.Second)
	f.box.Tick()
	f.Peers.Connect(f.Peers.Get(2), shardtest.Process(2))
	f.box.Tick()
	equal(t, "afterward", f.calls, "[reset true register]")
}

func TestDeletionFailsAllBatches(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	late := f.three()[0]
	f.add(core.Append{})
	f.box.Lookup(f.def.ID).Retry(false)
	f.calls = nil
	f.box.Remove(f.def)
	f.box.Remove(f.def)
	late.Reply(stored(0))
	f.Advance(core.Second)
	f.box.Tick()
	f.expect("results", core.NotExist, core.NotExist, core.NotExist, core.NotExist)
	equal(t, "calls", f.calls, []string{"close"})
	equal(t, "routes", slices.Collect(f.box.Routes()), []*outbox.Route{})
}

func TestBatchRemembersTheFirstEpochThatMayHaveDeliveredIt(t *testing.T) {
	sole := core.Single(core.FlushEach)
	for name, tt := range map[string]struct {
		def  core.Definition
		at   []core.NodeID
		want core.Epoch
	}{
		"asynchronous queue": {core.Definition{Policy: sole, Queue: plain.Queue}, []core.NodeID{2}, 1},
		"asynchronous log":   {core.Definition{Policy: sole}, []core.NodeID{2}, 0},
		"mirrored queue":     {plain, []core.NodeID{2, 3}, 0},
	} {
		f := newFixture(t, tt.def, tt.at...)
		f.add(core.Append{})
		f.sent(name, "[2:-1<0]")
		for range 2 {
			f.def.Epoch++
			f.box.LeaderChanged(f.def)
			equal(t, name, f.sent(name, "[2:-1<0]")[0].Body.Tried, tt.want)
		}
	}
}

func TestRepeatedBatchIsFlaggedIfTheModeChangedAfterItsFirstAttempt(t *testing.T) {
	type change func(*core.Stream)
	mirrored, quorum := plain.Policy, core.Majority(3)
	mode := func(p core.Policy) change { return func(s *core.Stream) { s.Policy = p } }
	single := mode(core.Single(core.FlushEach))
	for name, tt := range map[string]struct {
		policy  core.Policy
		changes []change // that the sender sees between its attempts
		want    core.Epoch
	}{
		"mirrored, failover only":          {mirrored, nil, 0},
		"quorum, failover only":            {quorum, nil, 0},
		"mirrored, replica added":          {mirrored, []change{mode(core.Mirror(3, core.FlushEach))}, 0},
		"mirrored to one replica":          {mirrored, []change{single}, 1},
		"quorum, change in progress":       {quorum, []change{func(s *core.Stream) { s.Changing = true }}, 1},
		"mirrored to one replica and back": {mirrored, []change{single, mode(mirrored)}, 1},
		"quorum to another mode and back":  {quorum, []change{func(s *core.Stream) { s.Gen += 2 }}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, core.Definition{Policy: tt.policy, Queue: plain.Queue}, []core.NodeID{2, 3, 1}[:tt.policy.Copies]...)
			f.OnLeaderChanged = f.box.LeaderChanged
			f.add(core.Append{})
			equal(t, "first attempt", f.sent("first leader", "[2:-1<0]")[0].Body.Tried, 0)
			for _, apply := range tt.changes {
				def := *f.Meta.Stream(f.def.ID)
				apply(&def)
				f.Meta.Publish(&def)
				f.sent("during the change", "[]")
			}
			f.failOver(3, 2)
			equal(t, "second attempt", f.sent("second leader", "[3:-1<0]")[0].Body.Tried, tt.want)
			f.failOver(2, 3)
			equal(t, "third attempt", f.sent("third leader", "[2:-1<0]")[0].Body.Tried, tt.want)
		})
	}
}

func TestBatchIsNotFlaggedForAModeThatEndedBeforeItsFirstAttempt(t *testing.T) {
	f := newFixture(t, plain, 2, 3)
	f.OnLeaderChanged = f.box.LeaderChanged
	f.add(core.Append{})
	f.add(core.Append{WaitMax: core.Second}) // closes the first batch
	for _, policy := range []core.Policy{core.Single(core.FlushEach), plain.Policy} {
		def := *f.def
		def.Policy = policy
		f.Meta.Publish(&def)
	}
	f.sent("first leader", "[2:-1<0 2:1<2]")
	f.failOver(3, 2)
	equal(t, "second attempt", f.sent("second leader", "[3:-1<0 3:1<2]")[0].Body.Tried, 0)
}

// failOver gives the stream a new leader.
func (f *fixture) failOver(leader core.NodeID, epoch core.Epoch) {
	def := f.Meta.Stream(f.def.ID)
	def.Leader, def.Epoch = leader, epoch
	f.box.LeaderChanged(def)
}

func TestRouteFollowsANewLeaderInTheSameEpoch(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.add(core.Append{})
	f.sent("first", "[2:-1<0]")
	f.def.Leader = 3
	f.box.LeaderChanged(f.def)
	f.sent("announced", "[3:-1<0]")
	f.def.Leader = 2
	f.box.Route(f.def.ID).Resolve()
	f.sent("resolved", "[2:-1<0]")
	f.add(core.Append{})
	f.add(core.Append{})
	f.sent("second", "[2:1<2]")[0].Reply(stored(0))
	f.expect("offsets at the start of the log", 0, 2)
	f.box.Flush()
	equal(t, "touched", f.box.Touched(), false)
}

func TestSizeLimitsOfRecordsDoNotApplyToAClientsBatch(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.add(core.Append{})
	f.add(core.Append{Batch: make([]byte, core.PeerPayloadBytesMax+1)})
	f.add(core.Append{Stream: 99, Copied: &core.Copied{}})
	f.add(core.Append{Stream: 99, Records: slices.Repeat([]core.Record{{Value: make([]byte, 1<<20)}}, core.UnpackedBytesMax>>20)})
	f.add(core.Append{})
	f.sent("one batch", "[2:-1<0]")
	f.add(core.Append{Named: &core.NamedBatch{Producer: "p", Last: 2}})
	f.sent("named", "[2:3<4]")
	f.expect("errors", core.TooLarge)
}

func TestAppendToTheStreamOfAnotherShardPanics(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	foreign := f.Define(log, 2, 3)
	owns := func(id core.StreamID) bool { return id == f.def.ID }
	f.box = outbox.New(f.Env, &f.box, owns, f, func(*outbox.Route) outbox.Consumers { return f })
	f.add(core.Append{})
	f.sent("own stream", "[2:-1<0]")
	defer func() {
		equal(t, "panic names the cause", strings.Contains(fmt.Sprint(recover()), "does not own"), true)
		equal(t, "route", f.box.Lookup(foreign.ID) != nil, false)
	}()
	f.add(core.Append{Stream: foreign.ID})
}

func TestBatchIsPatientOnlyIfAllItsRequestsAre(t *testing.T) {
	for _, patient := range [][2]bool{{true, true}, {true, false}, {false, true}} {
		f := newFixture(t, log, 1, 2)
		f.add(core.Append{Patient: patient[0]})
		f.add(core.Append{Patient: patient[1]})
		f.box.Flush()
		equal(t, fmt.Sprint(patient), f.patient, patient[0] && patient[1])
	}
}

func TestHeartbeatWatchesARouteOnlyWhileItWaitsForSomething(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*fixture, *outbox.Route)
		want   bool
	}{
		"idle":                 {func(*fixture, *outbox.Route) {}, false},
		"consumers":            {func(f *fixture, r *outbox.Route) { f.consumers = true; r.Touch() }, false},
		"batch":                {func(f *fixture, _ *outbox.Route) { f.add(core.Append{}) }, true},
		"lease":                {func(_ *fixture, r *outbox.Route) { r.AwaitLease() }, true},
		"stale":                {func(f *fixture, r *outbox.Route) { f.Disconnect(2); r.Resolve() }, false},
		"stale, and consumers": {func(f *fixture, r *outbox.Route) { f.consumers = true; f.Disconnect(2); r.Resolve() }, true},
	} {
		f := newFixture(t, log, 2, 3)
		r := f.box.Route(f.def.ID)
		f.box.Flush()
		f.box.Tick()
		tt.change(f, r)
		f.box.Flush()
		f.box.Tick()
		f.checks = 0
		f.box.Tick()
		equal(t, name, f.checks > 0, tt.want)
	}
}

func TestLossIsDetectedAfterABatchWithOnlyTheFirstSequenceNumber(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.add(core.Append{Records: make([]core.Record, 1)})
	f.sent("first", "[2:-1<0]")[0].Reply(stored(0))
	f.add(core.Append{})
	for _, want := range []string{"[2:0<1]", "[2:-1<1]", "[2:-1<1]"} {
		f.sent("attempt", want)[0].Refuse(core.OutOfOrder)
		f.Advance(rpc.RetryDelay)
	}
}

func TestOversizedRequestNamesItsStream(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.add(core.Append{Records: slices.Repeat([]core.Record{{Value: make([]byte, 1<<20)}}, core.EntryBytesMax>>20+1)})
	err := core.AsError("", f.Take().Answers[0].Err)
	equal(t, "kind of the error", err.Kind, core.TooLarge)
	equal(t, "name in the error", err.Name, f.def.Name)
}
