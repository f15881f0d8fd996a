package tier

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
)

type response struct {
	answers []core.ReadAnswer
	after   time.Duration
}

// send starts a read. The response is filled in when it arrives.
func (w *world) send(r core.Read) *response {
	out, began := new(response), w.elapsed()
	w.service.Read(r, func(answers []core.ReadAnswer) {
		if out.answers != nil || slices.ContainsFunc(answers, func(a core.ReadAnswer) bool { return a.Remote != nil }) {
			w.Fatalf("second or unfinished response: %+v", answers)
		}
		out.answers, out.after = answers, w.elapsed()-began
	})
	w.run(0)
	return out
}

func (l *fakeLog) part(from core.Offset, bytesMax int) core.ReadPart {
	return core.ReadPart{Stream: l.ID, From: from, BytesMax: bytesMax}
}

// consume reads from a bucket that responds at once.
func (l *fakeLog) consume(from core.Offset, bytesMax int) core.ReadAnswer {
	return l.w.send(core.Read{Parts: []core.ReadPart{l.part(from, bytesMax)}}).answers[0]
}

// writeTransactions appends random batches of two transactional producers, and ends all transactions.
func (l *fakeLog) writeTransactions(r *rand.Rand, steps int) {
	open := map[int64]core.Offset{}
	for i := range steps + 2 {
		producer := int64(r.IntN(2))
		if i >= steps {
			producer = int64(i - steps)
		}
		switch first, isOpen := open[producer]; {
		case isOpen && (i >= steps || r.IntN(3) == 0):
			marker := []record.Marker{record.Abort, record.Commit}[r.IntN(2)]
			if delete(open, producer); marker == record.Abort {
				l.aborted = append(l.aborted, abortedSpan{core.Span{Producer: producer, First: first}, l.end})
			}
			l.append(record.NewMarker(marker, producer, 0, 0, startStamp))
		case i < steps:
			if !isOpen {
				open[producer] = l.end
			}
			l.write(1)
		}
	}
}

func TestReadsOfHistoryAgreeWithTheLog(t *testing.T) {
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 0))
		w := start(t, Options{ObjectBytes: 700, IndexObjects: 2, UploadInterval: sec, CacheBytes: []int64{mib, 1}[seed%2]})
		l := w.addLog(releasing())
		l.writeTransactions(r, 40)
		w.until(5 * sec)
		equal(t, "local start", l.localStart, l.end)
		for _, cached := range []bool{false, seed%2 == 0} {
			for _, from := range r.Perm(int(l.end)) {
				from, stable, bytesMax := core.Offset(from), r.IntN(4) > 0, 50*r.IntN(12)
				a := w.send(core.Read{Parts: []core.ReadPart{l.part(from, bytesMax)}, Stable: stable}).answers[0]
				want, _ := l.between(from, core.ObjectsFrom(l.data, from)[0].Next)
				for len(want) > 1 && (len(slices.Concat(want...)) > bytesMax || !cached && len(want) > len(a.Batches)) {
					want = want[:len(want)-1]
				}
				var aborted []core.Span
				if stable {
					aborted = l.abortedIn(from, header(want[len(want)-1]).Next())
				}
				equal(t, fmt.Sprintf("seed %d, offset %d, %d bytes", seed, from, bytesMax), []any{a.Err, a.Batches, a.Aborted}, []any{nil, want, aborted})
			}
			l.expectReadable()
		}
	}
}

func TestReadWaitsForTheBucketAsLongAsItsKindAllows(t *testing.T) {
	const never = time.Hour
	polling := func(wait time.Duration) core.Read {
		return core.Read{Polling: true, Wait: core.Time(wait), BytesMin: 1}
	}
	for name, c := range map[string]struct {
		read    core.Read
		other   string        // the second part
		latency time.Duration // of each download; 0: it fails
		after   time.Duration
		batches int
		cause   error
	}{
		"slow bucket":                 {core.Read{}, "", 2 * sec, 4 * sec, 1, nil},
		"no response":                 {core.Read{}, "", never, 10 * sec, 0, errSlow},
		"failure":                     {core.Read{}, "", 0, 0, 0, errRefused},
		"shared, slow bucket":         {core.Read{}, "records", 200 * ms, 400 * ms, 1, nil},
		"shared, no response":         {core.Read{}, "records", never, 500 * ms, 0, errSlow},
		"polling, slow bucket":        {polling(3 * sec), "empty", sec, 2 * sec, 1, nil},
		"polling without a wait":      {polling(0), "", never, 500 * ms, 0, nil},
		"polling briefly":             {polling(5*sec - ms), "", never, 5*sec - ms, 0, nil},
		"polling for a slow download": {polling(5 * sec), "", never, 5 * sec, 0, errSlow},
		"polling for long":            {polling(never), "empty", never, 10 * sec, 0, errSlow},
		"polling, failure":            {polling(2 * sec), "", 0, 2 * sec, 0, errRefused},
		"polling and failing fast":    {core.Read{Polling: true, FailFast: true}, "", never, 500 * ms, 0, errSlow},
		"polling, other has records":  {polling(3 * sec), "records", never, 0, 0, nil},
		"polling, other has an error": {polling(3 * sec), "error", never, 0, 0, nil},
		"polling, other diverges":     {polling(3 * sec), "diverging", never, 0, 0, nil},
		"polling, other is cached":    {polling(3 * sec), "cached", never, 0, 0, nil},
		"polling, other gets records": {polling(3 * sec), "later", never, 1100 * ms, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			l, other := w.addLog(uploading()).history(1).release(), w.addLog(uploading()).history(1).release().write(1)
			other.consume(0, 1)
			c.read.Parts, c.read.Borrow = []core.ReadPart{l.part(0, 1)}, true
			parts := map[string]core.ReadPart{"cached": other.part(0, 1), "records": other.part(8, 1), "empty": other.part(10, 1),
				"later": other.part(10, 1), "error": other.part(-1, 1), "diverging": {Stream: other.ID, LastEpoch: 99}}
			if c.other != "" {
				c.read.Parts = append(c.read.Parts, parts[c.other])
			}
			if c.other == "later" {
				w.After(1050*core.Millisecond, func() { other.write(1) })
			}
			if w.slow("GET .log", c.latency); c.latency == 0 {
				w.fail("GET .log")
			}
			w.reads = nil
			r := w.send(c.read)
			w.until(11 * sec)
			a := r.answers[0]
			equal(t, "duration and batches", []any{r.after, len(a.Batches)}, []any{c.after, c.batches})
			if !errors.Is(a.Err, c.cause) || IsUnavailable(a.Err) != (c.cause != nil) || a.Err != nil && core.KindOf(a.Err) != core.Unavailable {
				t.Errorf("got %v, want the cause %v", a.Err, c.cause)
			}
			for _, a := range r.answers {
				a.Lent.Free()
			}
			equal(t, "borrowed buffers", w.borrowed, 0)

			// The only later read that may wait in the core is one that watches the local parts of a polling read.
			var watches, want []core.Read
			for _, read := range w.reads[1:] {
				if read.Wait != 0 || read.BytesMin != 0 {
					watches = append(watches, read)
				}
			}
			if c.other == "empty" || c.other == "later" {
				want = []core.Read{{Parts: c.read.Parts[1:], Polling: true, BytesMin: 1, BytesMax: 1, Wait: min(c.read.Wait, readWait)}}
			}
			equal(t, "waiting reads", watches, want)
		})
	}
}

func TestOtherErrorsAreNotAttributedToTheBucket(t *testing.T) {
	w := start(t, Options{})
	err := w.addLog(uploading()).consume(-1, 1).Err
	equal(t, "kind", core.KindOf(err), core.OutOfRange)
	equal(t, "unavailable", IsUnavailable(err) || IsUnavailable(errRefused), false)
}

func TestPartsShareTheSizeLimitOfTheirRead(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(2).release().write(1)
	l.expectReadable()
	for bytesMax, want := range map[int][]int{100: {0, 0, 1}, 101: {1, 0, 1}, 300: {2, 0, 1}, 500: {3, 1, 1}, 0: {3, 3, 1}} {
		var got []int
		for _, a := range w.send(core.Read{BytesMax: bytesMax, Parts: []core.ReadPart{l.part(0, 300), l.part(8, 300), l.part(16, 300)}}).answers {
			equal(t, "error", a.Err, nil)
			got = append(got, len(a.Batches))
		}
		equal(t, fmt.Sprint("batches within ", bytesMax, " bytes"), got, want)
	}
	for bytesMax, want := range map[int]int{300: 1, 301: 2} {
		w := start(t, Options{})
		l := w.addLog(uploading()).history(2).release()
		w.slow("GET .log", sec)
		w.send(core.Read{BytesMax: bytesMax, Parts: []core.ReadPart{l.part(0, 300), l.part(8, 300)}})
		equal(t, fmt.Sprint("downloads within ", bytesMax, " bytes"), w.count("GET .log"), want)
	}
}

func TestOnlySequentialReadsDownloadAhead(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading())
	for _, batches := range []int{60, 40} { // blocks have four offsets
		l.store(startStamp, (&fakeLog{w: w}).write(batches).batches...)
	}
	l.release()
	for _, step := range []struct {
		name          string
		from          core.Offset
		first, second int // the downloads from each object so far, including the footer
	}{
		{"start of a block", 0, 2, 0},
		{"start of another block", 4, 3, 0},
		{"same block again", 0, 1 + 24, 0},
		{"block that was downloaded ahead", 8, 1 + 26, 0},
		{"end of a block", 110, 1 + 29, 1},
		{"once the next footer is known", 110, 1 + 29, 1 + 20},
	} {
		l.consume(step.from, batchBytes)
		equal(t, step.name, []int{w.count("GET " + l.key(0)), w.count("GET " + l.key(1))}, []int{step.first, step.second})
	}
	l.expectReadable()
	equal(t, "batches in one response", len(l.consume(0, mib).Batches), 2*(readAheadBlocks+1))
}

func TestReadAheadContinuesIntoTheNextObjectUpToItsLimit(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(1)
	l.store(startStamp, (&fakeLog{w: w}).write(60).batches...)
	l.release()
	l.consume(2, batchBytes)
	l.consume(2, batchBytes)
	equal(t, "downloads: a footer, and 23 blocks besides the one in the first object", w.count("GET "+l.key(1)), 1+23)
}

func TestFinishedReadReleasesItsMemory(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(1).release()
	x := w.service.newRead(core.Read{Parts: []core.ReadPart{l.part(0, 1)}}, func([]core.ReadAnswer) {})
	timers := len(w.events)
	x.retry()
	w.run(0)
	equal(t, "pieces and callbacks are released", x.pinned == nil && x.retry == nil && x.done == nil, true)
	equal(t, "timers: one of the read, and one of the cache", len(w.events)-timers, 2)
}
