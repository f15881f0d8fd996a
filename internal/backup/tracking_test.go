package backup

import (
	"bytes"
	"errors"
	"log/slog"
	"reflect"
	"testing"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/core/wire"
)

func TestRestoredStreamKeepsItsPublishingIDsAndStoredOffsets(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	start := func() *Server {
		n := startNode(t, t.TempDir())
		t.Cleanup(func() { n.Close() })
		return New(plainNode{n}, Options{Log: quiet})
	}
	publish := func(s *Server, id core.StreamID, batch core.NamedBatch) error {
		o := &outcomes{left: 1, errs: make([]error, 1), done: make(chan struct{})}
		s.c.Log().Append([]core.Append{{Stream: id, To: o, Named: &batch, Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}})
		<-o.done
		return o.errs[0]
	}

	from := start()
	st, err := await(t.Context(), func(done func(*core.Stream, error)) {
		from.c.Streams().Define(core.Definition{Name: "amqp/q/%2F/events", Policy: core.Single(core.FlushEach)}, done)
	})
	must(err)
	must(publish(from, st.ID, core.NamedBatch{Producer: "deleted", Last: 5}))
	must(publish(from, st.ID, core.NamedBatch{Producer: "kept", Last: 9}))
	_, err = await(t.Context(), func(done func(core.Offset, error)) { from.c.Log().Trim(core.Trim{Stream: st.ID, Before: 1}, done) })
	must(err)
	want := core.Tracking{Offsets: []core.Tracked{{Name: "billing", Value: 1}}}
	_, err = from.track(t.Context(), core.TrackRequest{Stream: st.ID, Update: want})
	must(err)
	want.Producers = []core.Tracked{{Name: "deleted", Value: 5}, {Name: "kept", Value: 9}}
	topic, err := await(t.Context(), func(done func(*core.Stream, error)) {
		from.c.Streams().Define(core.Definition{Name: "kafka/shared/0", Policy: core.Single(core.FlushEach)}, done)
	})
	must(err)
	_, err = from.track(t.Context(), core.TrackRequest{Stream: topic.ID, Update: want})
	must(err)
	var file bytes.Buffer
	must(from.Write(t.Context(), Choice{}, &file))

	for name, c := range map[string]struct {
		into *Server
		wish Wish
	}{
		"amqp/q/%2F/events": {start(), Wish{}},
		"kafka/shared/0":    {start(), Wish{Choice: Choice{Topics: []string{"shared"}}}},
		"amqp/q/%2F/copy":   {from, Wish{Choice: Choice{Queues: []string{"events"}}, As: "copy"}},
	} {
		_, err := c.into.Restore(t.Context(), c.wish, bytes.NewReader(file.Bytes()))
		must(err)
		id := c.into.c.Streams().Lookup(name).ID
		got, err := c.into.track(t.Context(), core.TrackRequest{Stream: id, All: true})
		if must(err); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
		if err := publish(c.into, id, core.NamedBatch{Producer: "deleted", Last: 5}); core.KindOf(err) != core.Conflict {
			t.Errorf("%s: a duplicate returned %v, want a conflict", name, err)
		}
	}
}

// With the ID, the stream would confirm the missing messages as duplicates when their producer resends them.
func TestIncompleteStreamIsRestoredWithoutIDsOfMissingMessages(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	n := startNode(t, t.TempDir())
	defer n.Close()
	const name = "amqp/q/%2F/events"
	offsets := []core.Tracked{{Name: "billing"}}
	tracking := archive.Tracking{Stream: 1, Tracking: core.Tracking{Producers: []core.Tracked{{Name: "p", Value: 9}}, Offsets: offsets}}
	stream := archive.Stream{Number: 1, Definition: core.Definition{Name: name, Policy: core.Single(core.FlushEach)}}
	contents := archive.Contents{Streams: []archive.Held{{Number: 1, Name: name, Lacks: "every node with a replica is down"}}}
	var file bytes.Buffer
	w, err := archive.NewWriter(&file, false)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(
		w.Write(archive.KindBegin, wire.Append(nil, contents.Begin.Fields)),
		w.Write(archive.KindStream, wire.Append(nil, stream.Fields)),
		w.Write(archive.KindTracking, wire.Append(nil, tracking.Fields)),
		w.End(wire.Append(nil, contents.Fields))); err != nil {
		t.Fatal(err)
	}
	s := New(plainNode{n}, Options{Log: quiet})
	if _, err := s.Restore(t.Context(), Wish{}, &file); err != nil {
		t.Fatal(err)
	}
	got, err := s.track(t.Context(), core.TrackRequest{Stream: n.Streams().Lookup(name).ID, All: true})
	if want := (core.Tracking{Offsets: offsets}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
