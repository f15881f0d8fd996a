package standby

import (
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

func span(from, to core.Offset) core.OffsetRange { return core.OffsetRange{From: from, To: to} }

// samplePoll returns a response in which every field that is sent has a value.
func samplePoll() *controlResponse {
	definition := core.Definition{Name: "queue", Origin: 1 << 63, RestoredAt: 9, At: []core.NodeID{2, 1}, Labels: []byte("labels"),
		Policy: core.InSync(3, 2, core.FlushEach).WithMinZones(2),
		Keep: core.Keep{MsMax: 1, BytesMax: 2, SegmentBytes: 3, SegmentMs: 4, Compact: true, TombstoneMs: 5, CompactLagMs: 6,
			DirtyRatio: 0.5, Tier: core.Tiering{Upload: true, Discard: true, LocalMs: 7, LocalBytes: 8}},
		Queue: &core.QueueSettings{TTLMs: -1, LengthMax: 2, BytesMax: 3, IdleMs: 4, ForwardTo: []byte("x"), DeliveryLimit: 5,
			Priorities: 6, DropHead: true, SingleActive: true, AutoDelete: true, ForwardRetry: true, ReturnToBack: true,
			QueueOptions: core.QueueOptions{StrictPriorities: true, TrackReturns: true, DisconnectedMs: 7, SetAside: true, Replaced: true,
				Retry: core.RetryDelay{Failed: true, Requeued: true, MinMs: 8, MaxMs: 9}}}}
	progress := core.Progress{Stream: 5, Leads: true, Epoch: 3, LastEpoch: 2, Start: 1, Committed: 9, Stable: 8,
		Role: core.RoleFenced, RoleRevision: 7, SourceEpoch: 6, TakenOverAt: -1, TakenOverEpoch: 4,
		Tracking: &core.Tracking{Producers: []core.Tracked{{Name: "p", Value: 1}}, Offsets: []core.Tracked{{Name: "c", Value: 2}}},
		Queue: &core.QueueState{Known: 9, Delivered: 5, Unsettled: []core.OffsetRange{span(1, 2), span(4, 8)},
			Returned: []core.CountedRange{{OffsetRange: span(1, 1), Count: 2}},
			Tracked:  []core.TrackedMessage{{Offset: 1, Order: 2, Requeued: 3, NotBefore: 4, Annotations: []byte("a")}},
			TTLRules: []core.TTLRule{{From: 1, Ms: -1}, {From: 4, Ms: 1000}},
			Progress: []core.ForwardProgress{{OffsetRange: span(4, 4), Progress: []byte("p")}},
			GivenUp:  []core.CountedRange{{OffsetRange: span(4, 4), Count: 1}}}}
	return &controlResponse{Version: core.ClusterVersion, State: State{Phase: Primary, Term: 1, Sequence: 2}, Poll: &pollResponse{Session: 1 << 60, Cursor: 2,
		At: 3, Size: clusterSize{3, 2}, Streams: []sourceStream{{5, definition}}, Removed: []core.StreamID{4},
		Documents: []core.Document{{Key: "a", Value: []byte("v"), Revision: 3}, {Key: "empty", Value: []byte{}, Revision: 4}, {Key: "deleted"}},
		Progress:  []core.Progress{progress}, Positions: []byte("p"), Final: 4, Refusal: "no"}}
}

func sampleFetch(base core.Offset) *fetchResponse {
	var b record.Builder
	b.Reset(0, 0, 1)
	b.Add(&core.Record{Value: []byte("value")})
	batch := b.Finish()
	record.SetBase(batch, base, 2)
	return &fetchResponse{[]fetchResult{{Status: fetchOK, Error: "e", Epoch: 3, Start: 1, End: 9, Batches: [][]byte{batch}}}}
}

type message interface{ fields(*wire.Coder) }

func encode(m message) []byte { return wire.Append(nil, m.fields) }

func TestMessagesSurviveEncoding(t *testing.T) {
	for _, m := range []message{
		samplePoll(),
		sampleFetch(1),
		&controlRequest{State: State{Phase: Switching, Term: 2, Ready: true}, Heard: 3, Problem: "disk full",
			Poll: &pollRequest{Session: 1 << 60, Cursor: 2, CopiedAt: 3, Behind: []streamEnd{{4, 5, "no leader"}}, Version: 8,
				Mark: &mark{1 << 61, 6}, Failed: []StreamLag{{Name: "key", Problem: "too large"}}}},
		&controlResponse{Heard: 2, Poll: &pollResponse{History: history{{1, 2}, {3, 4}}, Followed: &followed{2, history{{5, 6}}}}},
		&controlRequest{Poll: &pollRequest{}},
		&pollResponse{Progress: []core.Progress{{Stream: 2, Queue: &core.QueueState{}},
			{Stream: 3, Queue: &core.QueueState{Known: 2, Unsettled: []core.OffsetRange{span(0, 0), span(1, 1)}}}}},
		&fetchRequest{100, []fetchPart{{"log", 2, 3, 4}}, &mark{5, 6}},
		&progressRequest{1 << 60, core.ProgressAsk{Since: 2, Retain: 3}},
		&progressResponse{1 << 60, core.ProgressReport{Cursor: 2, Streams: samplePoll().Poll.Progress}},
	} {
		decoded := reflect.New(reflect.TypeOf(m).Elem()).Interface().(message)
		if err := wire.Decode(encode(m), decoded.fields); err != nil || !reflect.DeepEqual(decoded, m) {
			t.Errorf("decoded %+v as %+v: %v", m, decoded, err)
		}
	}
}

// A setting that is added to the core must also be added to the messages, or a standby would silently lack it.
func TestSampleHasEverySetting(t *testing.T) {
	poll := samplePoll().Poll
	d, p := poll.Streams[0].Definition, poll.Progress[0]
	for _, settings := range []any{d.Policy, d.Retention(), *d.Queue, d.Queue.QueueOptions, p, *p.Queue} {
		for field, value := range reflect.ValueOf(settings).Fields() {
			if value.IsZero() {
				t.Errorf("samplePoll has no value for %T.%s", settings, field.Name)
			}
		}
	}
}

func TestInvalidOffsetsAreRejected(t *testing.T) {
	for name, corrupt := range map[string]func(*core.Progress){
		"negative end":          func(p *core.Progress) { p.Committed = -1 },
		"negative start":        func(p *core.Progress) { p.Start = -1 },
		"negative Known":        func(p *core.Progress) { p.Queue = &core.QueueState{Known: -1} },
		"given up beyond Known": func(p *core.Progress) { p.Queue.GivenUp[0].To = 9 },
		"reversed range":        func(p *core.Progress) { p.Queue.Unsettled[0] = span(2, 1) },
		"overlapping ranges":    func(p *core.Progress) { p.Queue.Unsettled[1].From = 2 },
		"range beyond Known":    func(p *core.Progress) { p.Queue.Returned[0].To = 9 },
	} {
		r := samplePoll()
		corrupt(&r.Poll.Progress[0])
		if err := wire.Decode(encode(r), new(controlResponse).fields); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

func TestMalformedStateIsRejected(t *testing.T) {
	state := []byte("{")
	if err := wire.Decode(wire.Append(nil, func(c *wire.Coder) { c.Bytes(1, &state) }), new(controlResponse).fields); err == nil {
		t.Error("a response with a truncated state was accepted")
	}
}

// FuzzPeer checks that no request or response from the other cluster makes a worker panic or work without bounds.
func FuzzPeer(f *testing.F) {
	huge := samplePoll()
	huge.Poll.Progress[0].Committed, huge.Poll.Progress[0].Queue = 1<<62, nil
	f.Add(encode(samplePoll()), encode(sampleFetch(1)), encode(&fetchRequest{100, []fetchPart{{"queue", 1, -5, 4}}, nil}))
	f.Add(encode(huge), encode(sampleFetch(1<<62)), encode(&controlRequest{Poll: &pollRequest{Cursor: 9}}))
	f.Add(encode(samplePoll()), encode(&fetchResponse{}), Greeting(State{Phase: Switching, Term: 1, Sequence: 5}))
	f.Add([]byte{0xff}, []byte{}, []byte{0xff})
	f.Fuzz(func(t *testing.T, control, fetch, request []byte) {
		for _, phase := range []Phase{Joining, Primary} {
			c := newFakeCluster(phase, control, fetch)
			c.run(core.Second)
			responses := 0
			c.worker.Serve(request, func([]byte, error) { responses++ })
			ServeFetch(c, c, request, FetchBytes, func([]byte, error) { responses++ })
			c.worker.Status(func(Status) { responses++ })
			if c.run(core.Second); responses != 3 {
				t.Errorf("%d of 3 requests got a response", responses)
			}
			if c.largestAppend > 1024+len(fetch) {
				t.Errorf("%d batches were appended at once", c.largestAppend)
			}
		}
	})
}

func TestFakeClusterCopiesTheSample(t *testing.T) {
	c := newFakeCluster(Joining, encode(samplePoll()), encode(sampleFetch(1)))
	if c.run(core.Second); c.largestAppend != 2 || c.documents["a"].Value == nil {
		t.Errorf("appended %d batches and wrote %v, so FuzzPeer does not reach the copier", c.largestAppend, c.documents)
	}
}
