package messages

import (
	"errors"
	"testing"

	"trine/internal/core"
	"trine/internal/service/bulk"
)

func newTestFetcher(s *shop, st *core.Stream) *Fetcher {
	f, err := s.browser.NewFetcher(&bulk.Target{Kind: bulk.Topic, Partitions: 1, Streams: []*core.Stream{st}}, nil,
		&bulk.Fetch{Cursors: []bulk.Cursor{{Stream: st.ID, End: 1}}, Max: 1, Wait: true})
	if err != nil {
		s.Fatal(err)
	}
	return f
}

func TestFetchReadsNothingWithoutMemory(t *testing.T) {
	s := newShop(t)
	st := s.define("kafka/t/0", nil)
	s.publish(st, core.Record{Value: []byte("v")})
	f, short := newTestFetcher(s, st), errors.New("low on memory")
	if _, err := f.ReadReserved(t.Context(), func() (func(), error) { return nil, short }); err != short || f.answers != nil {
		t.Errorf("got error %v and %d answers, want the reservation's error and none", err, len(f.answers))
	}
}

func TestFetchReleasesItsMemoryWhileItWaits(t *testing.T) {
	s := newShop(t)
	st := s.define("kafka/t/0", nil)
	f, reserved, published := newTestFetcher(s, st), 0, false
	_, err := f.ReadReserved(t.Context(), func() (func(), error) {
		reserved++
		return func() { // only the release lets a record arrive
			if reserved--; !published {
				published = true
				s.publish(st, core.Record{Value: []byte("v")})
			}
		}, nil
	})
	if err != nil || reserved != 1 || len(f.answers[0].Batches) != 1 {
		t.Errorf("got error %v, %d reservations and answers %v, want one reservation and one batch", err, reserved, f.answers)
	}
}

func TestFetchReadsTheRequestedSize(t *testing.T) {
	s := newShop(t)
	st := s.define("kafka/t/0", nil)
	for range 10 {
		s.publish(st, core.Record{Value: make([]byte, bulk.BatchBytes-1024)})
	}
	f := newTestFetcher(s, st)
	f.BytesMax = bulk.LargeBatchBytes
	if err := f.Read(t.Context()); err != nil || len(f.answers[0].Batches) != 8 {
		t.Errorf("read %d batches, want 8 (%v)", len(f.answers[0].Batches), err)
	}
}
