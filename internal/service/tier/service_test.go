package tier

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

func TestZeroOptionsSelectTheDocumentedDefaults(t *testing.T) {
	w := newWorld(t, Options{})
	got := Start(w.fakeNode, w, Options{}).opt
	got.CountMemory(1)
	got.CountMemory = nil
	equal(t, "options", got, Options{ObjectBytes: 32 << 20, UploadInterval: time.Hour, CacheBytes: 128 << 20, BlockBytes: 1 << 20,
		IndexObjects: 128, DeleteDelay: 10 * time.Minute, MarkerInterval: 4 * time.Minute, PollInterval: sec})
}

func TestNodeWithoutABucketIsIdleAndCannotReadHistory(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(1).release()
	configured := w.service.Configured()
	w.opt.Store = nil
	w.restart()
	equal(t, "configured", []bool{configured, w.service.Configured(), (*Service)(nil).Configured()}, []bool{true, false, false})
	equal(t, "timers", len(w.events), 0)
	equal(t, "status", w.service.Status(), Status{})
	if err := l.consume(0, 1).Err; !errors.Is(err, errNoStore) || !IsUnavailable(err) {
		t.Errorf("got %v, want %v", err, errNoStore)
	}
}

func TestWrappedLogIncludesTheBucket(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(1).release()
	var plain front.Log = new(struct{ front.Log })
	wrapped, batches, found := w.service.Wrap(plain), 0, notFound
	wrapped.Read(core.Read{Parts: []core.ReadPart{l.part(0, 1)}}, func(a []core.ReadAnswer) { batches = len(a[0].Batches) })
	wrapped.Find(core.Find{Stream: l.ID, Kind: core.FindLastest}, func(f core.Found, _ error) { found = f })
	w.run(0)
	equal(t, "batches and offset", []int{batches, int(found.Offset)}, []int{1, 1})
	equal(t, "Local returns the plain log", Local(wrapped) == plain && Local(plain) == plain, true)
}

func TestSystemRuntimeRunsNothingAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, events := NewSystemRuntime(front.SystemClock()), make(chan string, 10)
		began := r.Now().Mono
		note := func(name string) { events <- name + " at " + time.Duration(r.Now().Mono-began).String() }
		r.After(core.Second, func() { note("timer") })
		r.After(core.Hour, func() { note("late timer") })
		r.Go(func(context.Context) error { return errRefused }, func(err error) { note(err.Error()) })
		r.Go(func(ctx context.Context) error {
			<-ctx.Done()
			r.After(0, func() { note("timer after Close") })
			time.Sleep(sec)
			note("end of work")
			return nil
		}, func(error) { note("done after Close") })
		time.Sleep(time.Minute)
		r.Close()
		close(events)
		var got []string
		for e := range events {
			got = append(got, e)
		}
		equal(t, "events", got, []string{"request refused at 0s", "timer at 1s", "end of work at 1m1s"})
	})
}
