package tier

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"trine/internal/core"
)

// search returns the result of a lookup, and its duration.
func (l *fakeLog) search(f core.Find) (found core.Found, took time.Duration, err error) {
	w, responses := l.w, 0
	f.Stream = l.ID
	began := w.elapsed()
	w.service.Find(f, func(f core.Found, e error) { found, took, err, responses = f, w.elapsed()-began, e, responses+1 })
	for w.run(0); responses == 0 && w.elapsed() < began+time.Minute; {
		w.run(sec)
	}
	equal(w, "responses", responses, 1)
	return found, took, err
}

func (l *fakeLog) storeStamps(stamps ...core.Stamp) {
	var batches [][]byte
	for _, stamp := range stamps {
		batches = append(batches, newBatch(stamp))
	}
	l.store(startStamp, batches...)
}

func TestLookupsAgreeWithAScan(t *testing.T) {
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 0))
		stamp := func() core.Stamp { return core.Stamp(1 + r.IntN(40)) }
		w := start(t, Options{CacheBytes: []int64{mib, 1}[seed%2]})
		l := w.addLog(uploading())
		for range 1 + r.IntN(3) {
			l.storeStamps(stamp(), stamp(), stamp(), stamp(), stamp())
		}
		if r.IntN(2) == 0 {
			l.index(1 + r.IntN(len(l.data)))
		}
		l.release().trim(core.Offset(r.IntN(int(l.end))))
		for range r.IntN(2) {
			l.append(newBatch(stamp()))
		}
		for _, f := range []core.Find{{Kind: core.FindLastest}, {Kind: core.FindStamp, Stamp: stamp()}, {Kind: core.FindStamp, Stamp: stamp() + 5}} {
			got, _, err := l.search(f)
			equal(t, fmt.Sprintf("seed %d, %+v", seed, f), []any{got, err}, []any{l.lookup(f, l.start), nil})
		}
	}
}

func TestLookupDownloadsOnlyWhatCanHaveTheResult(t *testing.T) {
	latest := core.Find{Kind: core.FindLastest}
	for name, c := range map[string]struct {
		find      core.Find
		start     core.Offset
		onDisk    core.Stamp
		offset    core.Offset
		downloads int
	}{
		"first offset":                  {core.Find{Kind: core.FindStart}, 2, 1, 2, 0},
		"timestamp":                     {core.Find{Kind: core.FindStamp, Stamp: 70}, 0, 1, 13, 2},
		"timestamp on disk":             {core.Find{Kind: core.FindStamp, Stamp: 91}, 0, 95, 24, 0},
		"latest":                        {latest, 0, 1, 15, 2},
		"latest on disk":                {latest, 0, 95, 25, 0},
		"latest in both":                {latest, 0, 80, 15, 2},
		"lower object is trimmed":       {latest, 1, 1, 15, 2},
		"highest object begins the log": {latest, 8, 95, 25, 0},
		"highest object is trimmed":     {latest, 9, 1, 15, 3},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			l := w.addLog(uploading())
			l.storeStamps(10, 20, 30, 40)
			l.storeStamps(50, 60, 70, 80)
			l.storeStamps(10, 20, 30, 40)
			l.release().append(newBatch(c.onDisk))
			l.trim(c.start)
			found, _, err := l.search(c.find)
			equal(t, "offset, error and downloads", []any{found.Offset, err, w.count("GET .log")}, []any{c.offset, nil, c.downloads})
		})
	}
}

func TestLookupSkipsExpiredObjectsInAnIndex(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading())
	l.storeStamps(90)
	l.storeStamps(10, 20, 30, 80)
	l.storeStamps(80)
	l.index(3)
	expired := l.key(0)
	l.release().trim(3)
	found, _, err := l.search(core.Find{Kind: core.FindLastest})
	equal(t, "offset and error", []any{found.Offset, err}, []any{core.Offset(9), nil})
	w.expectTimes("GET " + expired)
	w.expectTimes("GET .log@0") // nor can the first block of the next object have a higher timestamp
}

func TestLookupFailsIfAnyPieceIsUnavailable(t *testing.T) {
	for _, f := range []core.Find{{Kind: core.FindLastest}, {Kind: core.FindStamp, Stamp: 35}} {
		for _, pattern := range []string{"GET .index", "GET .log@400", "GET .log@200"} {
			for cause, wait := range map[error]time.Duration{errRefused: 0, errSlow: 10 * sec} {
				w := start(t, Options{})
				l := w.addLog(uploading())
				l.storeStamps(10, 20, 30, 40)
				l.storeStamps(10, 20, 30, 36)
				l.index(1)
				l.release().trim(4)
				if w.slow(pattern, 2*wait); wait == 0 {
					w.fail(pattern)
				}
				found, took, err := l.search(f)
				if found != notFound || took != wait || !errors.Is(err, cause) || !IsUnavailable(err) {
					t.Errorf("%+v, %s: got %+v and %v after %v, want %v after %v", f, pattern, found, err, took, cause, wait)
				}
				equal(t, "downloads from the later object", w.count("GET "+l.key(1)), 0)
			}
		}
	}
}

func TestLookupReportsTheErrorOfTheDisk(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(1).release()
	w.fail("Find")
	found, _, err := l.search(core.Find{Kind: core.FindLastest})
	equal(t, "result", []any{found, err}, []any{notFound, errRefused})
}
