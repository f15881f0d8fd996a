package monitor

import (
	"fmt"
	"math"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
)

func TestStreamListsItsStoredOffsetsWithTheirLag(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	st, err := front.Await(t.Context(), func(done func(*core.Stream, error)) {
		b.Streams().Define(core.Definition{Name: "amqp/q/%2F/events", Policy: core.Single(core.FlushEach)}, done)
	})
	if err != nil {
		t.Fatal(err)
	}
	b.Log().Append([]core.Append{{Stream: st.ID, Records: make([]core.Record, 10)}})
	b.Log().Trim(core.Trim{Stream: st.ID, Before: 3}, func(core.Offset, error) {})
	offsets := []core.Tracked{{Name: "ahead", Value: math.MaxUint64}, {Name: "done", Value: 9}, {Name: "expired"}, {Name: "slow", Value: 5}}
	b.Streams().Track(core.TrackRequest{Stream: st.ID, Update: core.Tracking{Offsets: offsets}}, func(core.Tracking, error) {})
	b.Idle()
	s := New(b, auth.NewNodes(b.Cluster(), nil), nil, nil)
	defer s.Close()
	objects, err := s.Objects(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const want = "[{ahead 18446744073709551615 0} {done 9 0} {expired 0 7} {slow 5 4}]"
	if got := fmt.Sprint(s.Describe(t.Context(), objects[0], nil).StoredOffsets); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEveryStreamHasTheBacklogOfItsLowestOffset(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	const streams, messages = 2100, 10
	for i := range streams {
		st, err := front.Await(t.Context(), func(done func(*core.Stream, error)) {
			b.Streams().Define(core.Definition{Name: fmt.Sprintf("amqp/q/%%2F/events-%04d", i), Policy: core.Single(core.FlushEach)}, done)
		})
		if err != nil {
			t.Fatal(err)
		}
		b.Log().Append([]core.Append{{Stream: st.ID, Records: make([]core.Record, messages)}})
		offsets := []core.Tracked{{Name: "ahead", Value: math.MaxUint64}, {Name: "slow", Value: uint64(i % messages)}}
		b.Streams().Track(core.TrackRequest{Stream: st.ID, Update: core.Tracking{Offsets: offsets}}, func(core.Tracking, error) {})
	}
	b.Idle()
	s := New(b, auth.NewNodes(b.Cluster(), nil), []Source{&Connected{List: func() []socket.Client { return nil }}}, nil)
	defer s.Close()
	objects, err := s.Objects(t.Context())
	if err != nil || len(objects) != streams {
		t.Fatalf("got %d objects and the error %v, want %d", len(objects), err, streams)
	}
	for i, o := range objects {
		backlog, known := number(o.Backlog)
		if want := messages - 1 - i%messages; !known || backlog != float64(want) {
			t.Fatalf("%s has the backlog %v (known: %v), want %d", o.Name, backlog, known, want)
		}
	}
}
