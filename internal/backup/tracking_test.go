package backup

import (
	"bytes"
	"log/slog"
	"reflect"
	"testing"
	"testing/synctest"

	"trine/internal/backup/archive"
	"trine/internal/core"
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
	synctest.Test(t, func(t *testing.T) {
		offsets := []core.Tracked{{Name: "billing"}}
		tracking := archive.Tracking{Stream: 1, Tracking: core.Tracking{Producers: []core.Tracked{{Name: "p", Value: 9}}, Offsets: offsets}}
		c := restored(t, craft(core.Definition{Name: mail}, archive.Held{Lacks: "every node with a replica is down"}, block{archive.KindTracking, tracking.Fields}))
		expect(t, "tracking", result(c.Streams().Track, core.TrackRequest{Stream: c.id(mail), All: true}), core.Tracking{Offsets: offsets})
	})
}

func TestBackupReportsStoredOffsetsThatItCannotRead(t *testing.T) {
	type row struct {
		times    int
		err      error
		down     core.NodeID // from the first attempt on
		lacks    string
		attempts int
	}
	const failed = "failed to read the stored offsets and publishing IDs: "
	inVirtualTime(t, map[string]row{
		"new leader":     {5, errRefused, 2, "", 6},
		"leader refuses": {-1, errRefused, 0, failed + errRefused.Error(), 152},
		"leader is down": {-1, errRefused, 2, "the stream's leader is down", 151},
		"invalid":        {-1, errRejected, 0, failed + errRejected.Error(), 1},
		"deleted":        {-1, &core.Error{Kind: core.NotExist}, 0, "", 1},
	}, func(t *testing.T, row row) {
		c := newCluster(t)
		c.editNodes(func(n *core.NodeInfo) { n.Witness = !n.Self })
		c.define(core.Definition{Name: jobs, Policy: core.Mirror(2, core.FlushEach), At: []core.NodeID{2, 1}})
		c.before = func(what call) error {
			if what.verb == "sync" {
				c.stop()
			}
			if what.verb != "track" || row.times == 0 {
				return nil
			}
			row.times--
			c.stop(row.down)
			return row.err
		}
		expectLacks(t, c.backup(Choice{}), row.lacks)
		expect(t, "attempts", len(c.called("track")), row.attempts)
	})
}
