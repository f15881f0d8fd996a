package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
)

const (
	sec = time.Second
	ms  = time.Millisecond

	startTime  = 1000 * core.Second
	startStamp = core.Stamp(1_700_000_000_000)

	testMarker = "cluster/" + markerName
	testToken  = "0123456789abcdef"
)

var (
	errRefused      = errors.New("request refused")
	errLostResponse = errors.New("response lost") // the request takes effect nevertheless
)

// world runs one Service on a simulated clock, with a fake node (node_test.go) and a bucket in memory. Both check the
// safety rules of the package comment at each request.
//
// Tests count, delay and fail requests by patterns such as "GET .log": an operation, and optionally a part of the key.
// The bucket's operations are PUT, GET, LIST, DIRS and DELETE. The node's are Read, Find, Poll, Tier, Limit, Put and Sync.
type world struct {
	clock *core.Clock

	*testing.T
	*fakeNode
	service *Service
	opt     Options
	log     strings.Builder
	memory  int

	now     core.Time
	events  []event
	latency core.Time // of the current request
	random  uint64

	calls []call
	hooks []hook

	objects map[string][]byte
	written map[string][]byte // includes deleted objects
	checked map[string]bool   // the objects whose footer was downloaded
	visited int               // keys in all listings
	totals  map[string]Totals
}

type event struct {
	at core.Time
	f  func()
}

type call struct {
	at      core.Time
	op, key string
}

func (c call) matches(pattern string) bool {
	op, key, _ := strings.Cut(pattern, " ")
	return (op == "" || op == c.op) && strings.Contains(c.key, key)
}

type hook struct {
	pattern string
	f       func() error
}

// newWorld returns a cluster that has never used its bucket. By default, an object has two blocks of two batches.
func newWorld(t *testing.T, opt Options) *world {
	w := &world{T: t, now: startTime, objects: map[string][]byte{}, written: map[string][]byte{}, checked: map[string]bool{}}
	w.fakeNode = &fakeNode{w: w, docs: map[string]core.Document{}, unsynced: map[string]core.Document{}}
	opt.Store, opt.Log = fakeStore{w}, slog.New(slog.NewTextHandler(&w.log, nil))
	opt.ObjectBytes, opt.BlockBytes = cmp.Or(opt.ObjectBytes, 4*batchBytes), cmp.Or(opt.BlockBytes, 2*batchBytes)
	opt.UploadInterval, opt.DeleteDelay = cmp.Or(opt.UploadInterval, 40*sec), cmp.Or(opt.DeleteDelay, 20*sec)
	opt.CountMemory = func(delta int) { w.memory += delta }
	w.opt = opt
	return w
}

// start returns a running world that has checked its marker at time 0. It polls at each full second, and checks the
// marker every ten. A stream that a test adds at once is noticed at 1 s, and first swept at 21 s.
func start(t *testing.T, opt Options) *world {
	w := newWorld(t, opt)
	w.objects[testMarker] = []byte(testToken)
	w.setDocument(DirectoryKey, []byte("cluster "+testToken))
	w.restart()
	return w
}

func (w *world) restart() {
	w.events, w.memory, w.borrowed, w.totals = nil, 0, 0, map[string]Totals{}
	w.service = Start(w.fakeNode, w, w.opt)
	w.run(0)
}

func (w *world) Now() core.Now {
	return core.Now{Clock: w.clock, Mono: w.now, Wall: startStamp + core.Stamp((w.now-startTime)/core.Millisecond)}
}

func (w *world) Random() uint64 { w.random++; return w.random }

func (w *world) After(d core.Time, f func()) {
	i := sort.Search(len(w.events), func(i int) bool { return w.events[i].at > w.now+d })
	w.events = slices.Insert(w.events, i, event{w.now + d, f})
}

func (w *world) Go(work func(context.Context) error, done func(error)) {
	w.After(0, func() {
		err := work(context.Background())
		w.respond(func() { done(err) })
	})
}

func (w *world) respond(f func()) {
	w.After(w.latency, f)
	w.latency = 0
}

func (w *world) elapsed() time.Duration { return time.Duration(w.now - startTime) }

// run processes the events of the next d.
func (w *world) run(d time.Duration) { w.until(w.elapsed() + d) }

// until processes the events up to and including a time since the start.
func (w *world) until(d time.Duration) {
	end := startTime + core.Time(d)
	for steps := 0; len(w.events) > 0 && w.events[0].at <= end; steps++ {
		e := w.events[0]
		if w.events = w.events[1:]; e.at > w.now {
			w.now, steps = e.at, 0
		}
		if steps > 5000 {
			w.Fatalf("endless loop at %v; last request: %v", w.elapsed(), w.calls[len(w.calls)-1])
		}
		e.f()
	}
	w.now = end
	w.checkCounters()
}

// skipTo suspends the process until a time since the start.
func (w *world) skipTo(d time.Duration) {
	w.now = startTime + core.Time(d)
	w.run(0)
}

// checkCounters compares the service's counters with a recount.
func (w *world) checkCounters() {
	c, n := &w.service.cache, &w.service.counters
	var bytes, ahead int64
	loading := 0
	for _, p := range c.pieces {
		if bytes += p.size; p.ahead {
			ahead += p.size
		}
		if p.loading {
			loading++
		}
	}
	if bytes != c.bytes || ahead != c.aheadBytes || len(c.pieces) != c.order.Len() || loading != c.active+len(c.queue) {
		w.Fatalf("the cache counts %d bytes, %d ahead, %d pieces and %d downloads; it has %d, %d, %d and %d",
			c.bytes, c.aheadBytes, c.order.Len(), c.active+len(c.queue), bytes, ahead, len(c.pieces), loading)
	}
	if w.service.keeper.running == [jobKinds]int{} && w.memory != int(bytes) {
		w.Fatalf("%d bytes of memory are counted, but the cache has %d", w.memory, bytes)
	}
	if n.upload.totals() != w.totals["PUT"] || n.delete.totals() != w.totals["DELETE"] {
		w.Fatalf("counted %v uploads and %v deletions; the bucket has seen %v", n.upload.totals(), n.delete.totals(), w.totals)
	}
}

// on calls f before each matching request. The request fails if f returns an error.
func (w *world) on(pattern string, f func() error) { w.hooks = append(w.hooks, hook{pattern, f}) }

// onNth is like on, but only for the nth matching request from now on.
func (w *world) onNth(n int, pattern string, f func() error) {
	w.on(pattern, func() error {
		if n--; n == 0 {
			return f()
		}
		return nil
	})
}

func refuse() error { return errRefused }

func (w *world) fail(pattern string) { w.on(pattern, refuse) }

func (w *world) slow(pattern string, d time.Duration) {
	w.on(pattern, func() error { w.latency += core.Time(d); return nil })
}

func (w *world) heal() { w.hooks = nil }

// request records a request, and reports whether it takes effect.
func (w *world) request(op, key string) (apply bool, err error) {
	c := call{w.now, op, key}
	w.calls = append(w.calls, c)
	for _, h := range w.hooks {
		if c.matches(h.pattern) {
			err = cmp.Or(err, h.f())
		}
	}
	return err == nil || err == errLostResponse, err
}

// times returns the seconds at which matching requests were sent.
func (w *world) times(pattern string) (seconds []float64) {
	for _, c := range w.calls {
		if c.matches(pattern) {
			seconds = append(seconds, time.Duration(c.at-startTime).Seconds())
		}
	}
	return seconds
}

func (w *world) count(pattern string) int { return len(w.times(pattern)) }

func (w *world) expectTimes(pattern string, seconds ...float64) {
	w.Helper()
	if got := w.times(pattern); !slices.Equal(got, seconds) {
		w.Fatalf("%q was sent at %v, want %v", pattern, got, seconds)
	}
}

func (w *world) logged(message string) int { return strings.Count(w.log.String(), message) }

// expectNoGarbage checks that the bucket has exactly the marker and the objects in the manifests.
func (w *world) expectNoGarbage() {
	w.Helper()
	want := []string{testMarker}
	for _, l := range w.logs {
		want = append(want, l.keys()...)
	}
	slices.Sort(want)
	equal(w, "keys in the bucket", slices.Sorted(maps.Keys(w.objects)), want)
}

func equal[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

func contains(t testing.TB, what, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Fatalf("%s: got %q, want it to contain %q", what, got, want)
	}
}

type fakeStore struct{ w *world }

func (s fakeStore) String() string { return "s3://test" }

func (s fakeStore) count(op string, amount int, err error) error {
	t := s.w.totals[op]
	if t.Requests++; err != nil {
		t.Errors++
	} else {
		t.Amount += int64(amount)
	}
	s.w.totals[op] = t
	return err
}

func (s fakeStore) Put(_ context.Context, key string, parts [][]byte) error {
	data := slices.Concat(parts...)
	if old := s.w.written[key]; old != nil && !bytes.Equal(old, data) && !strings.HasSuffix(key, markerName) {
		s.w.Fatalf("%s was written again with other contents", key)
	}
	apply, err := s.w.request("PUT", key)
	if apply {
		s.w.objects[key], s.w.written[key] = data, bytes.Clone(data)
	}
	return s.count("PUT", len(data), err)
}

// Get appends "@POSITION" to the key that patterns see.
func (s fakeStore) Get(_ context.Context, key string, position, size int64) ([]byte, error) {
	if _, err := s.w.request("GET", fmt.Sprint(key, "@", position)); err != nil {
		return nil, err
	}
	data := s.w.objects[key]
	if int64(len(data)) < position+size {
		return nil, ErrMissing
	}
	if int64(len(data)) == position+size {
		s.w.checked[key] = true
	}
	return bytes.Clone(data[position : position+size]), nil
}

// List appends "*" to the key that patterns see.
func (s fakeStore) List(_ context.Context, prefix string, visit func(string, int64) bool) error {
	if _, err := s.w.request("LIST", prefix+"*"); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(s.w.objects)) {
		if strings.HasPrefix(key, prefix) {
			if s.w.visited++; !visit(key, int64(len(s.w.objects[key]))) {
				break
			}
		}
	}
	return nil
}

func (s fakeStore) Directories(_ context.Context, prefix string) (names []string, err error) {
	for key := range s.w.objects {
		rest, below := strings.CutPrefix(key, prefix)
		if name, _, nested := strings.Cut(rest, "/"); below && nested {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	_, err = s.w.request("DIRS", prefix)
	return slices.Compact(names), err
}

func (s fakeStore) Delete(_ context.Context, keys []string) error {
	for _, l := range s.w.logs {
		listed := l.keys()
		for _, key := range keys {
			if at, ok := l.unlisted[key]; slices.Contains(listed, key) || ok && s.w.now-at < core.Time(s.w.opt.DeleteDelay) {
				s.w.Fatalf("%s was deleted too early, at %v", key, s.w.elapsed())
			}
		}
	}
	apply, err := s.w.request("DELETE", strings.Join(keys, " "))
	if apply {
		maps.DeleteFunc(s.w.objects, func(key string, _ []byte) bool { return slices.Contains(keys, key) })
	}
	return s.count("DELETE", len(keys), err)
}
