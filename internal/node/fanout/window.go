package fanout

import (
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
)

const (
	// tinyBytes is the size of a copy that needs no more memory than an append that waits.
	tinyBytes = 512
	// smallRequestBytes is the total size up to which a request need not wait behind large ones.
	smallRequestBytes = 256 << 10
	// sharedWindows is the number of windows for all destinations. Requests that do not wait have as many.
	sharedWindows = 4
)

// Config connects a Window to its node. The functions may be called from any goroutine.
type Config struct {
	Bytes   int                              // the window of one destination
	Submit  func([]core.Append)              // copies the records, and takes over the slice
	Copied  func(appends, bytes int)         // follows Submit for appends that have waited; calls do not overlap
	Stream  func(core.StreamID) *core.Stream // returns nil for an unknown stream
	OnLoop  func(func())                     // runs a function on an event loop
	Now     func() core.Time
	Stopped func() bool
}

// Window decides when appends are copied. It is safe for concurrent use.
type Window struct {
	cfg Config

	direct  atomic.Int64 // bytes in flight that have not waited
	copied  atomic.Int64 // bytes in flight that have
	pending atomic.Int64 // the sum of stream.pending

	mu            sync.Mutex
	streams       map[core.StreamID]*stream
	destinations  []*destination // in the order of their next turns
	activeBytes   int            // the sum for all destinations
	activeStreams int            // likewise
	running       bool           // a goroutine is in run
	ticking       bool
}

// New returns an empty window.
func New(cfg Config) *Window { return &Window{cfg: cfg} }

// Bytes returns the size of the copies that have no result yet.
func (w *Window) Bytes() int64 { return w.direct.Load() + w.copied.Load() }

// Append submits a request, or as much of it as need not wait. It takes over the slice.
func (w *Window) Append(request []core.Append) {
	total := 0
	for i := range request {
		total += copyBytes(&request[i])
	}
	limited := len(request) > 1 && total > len(request)*tinyBytes
	mustWait := limited && !w.reserveDirect(total)
	if mustWait || w.pending.Load() > 0 {
		request = w.hold(request, mustWait, total <= smallRequestBytes)
	}
	if limited && !mustWait {
		w.trackDirect(request, total)
	}
	if len(request) > 0 {
		w.cfg.Submit(request)
	}
}

func copyBytes(a *core.Append) (bytes int) {
	for i := range a.Records {
		bytes += a.Records[i].SizeBound()
	}
	return bytes
}

// reserveDirect reports whether a request may bypass the queues. The last window is reserved for small requests.
func (w *Window) reserveDirect(bytes int) bool {
	if bytes > w.cfg.Bytes {
		return false
	}
	limit := sharedWindows * w.cfg.Bytes
	if bytes > smallRequestBytes {
		limit -= w.cfg.Bytes
	}
	used := w.direct.Add(int64(bytes))
	if used > int64(limit) {
		w.direct.Add(int64(-bytes))
		return false
	}
	return true
}

// trackDirect makes the results of appends release their part of a reservation, and releases the rest now.
func (w *Window) trackDirect(appends []core.Append, reserved int) {
	results := make([]directResult, len(appends))
	for i := range appends {
		a := &appends[i]
		results[i] = directResult{w, a.To, copyBytes(a)}
		a.To = &results[i]
		reserved -= results[i].bytes
	}
	w.direct.Add(int64(-reserved))
}

type directResult struct {
	window *Window
	to     core.Appender
	bytes  int
}

// Appended implements core.Appender.
func (r *directResult) Appended(token uint64, result core.Appended, err error) {
	r.window.direct.Add(int64(-r.bytes))
	if r.to != nil {
		r.to.Appended(token, result, err)
	}
}

// hold queues all appends with records, or only those that follow a pending one. It returns the others.
func (w *Window) hold(request []core.Append, all, small bool) []core.Append {
	now := w.cfg.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	rest := slices.DeleteFunc(request, func(a core.Append) bool {
		s := w.streams[a.Stream]
		follows := s != nil && s.pending > 0
		if len(a.Records) == 0 || !all && !follows {
			return false
		}
		if s == nil {
			s = w.addStream(a.Stream)
		}
		s.waiting = append(s.waiting, waitingAppend{a, now})
		s.urgent = s.urgent || small
		s.addPending(1)
		s.update()
		return true
	})
	w.wake()
	w.scheduleTick()
	return rest
}

// wake starts run if an append can start. The caller holds mu.
func (w *Window) wake() {
	if !w.running && w.nextDestination() >= 0 {
		w.running = true
		go w.run()
	}
}

// run submits appends until the window is full. Only one goroutine does that, which keeps them in order.
func (w *Window) run() {
	w.mu.Lock()
	for {
		appends, streams, bytes := w.take()
		if len(appends) == 0 {
			break
		}
		w.mu.Unlock()
		w.cfg.Submit(appends)
		w.cfg.Copied(len(streams), bytes)
		w.mu.Lock()
		for _, s := range streams {
			s.addPending(-1)
		}
	}
	w.running = false
	w.mu.Unlock()
}

// Advancing reports whether appends that were held back are expected to complete soon.
func (w *Window) Advancing() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.running || w.activeStreams > 0 || slices.ContainsFunc(w.destinations, func(d *destination) bool { return d.hasWork() && !w.blocked(d) })
}
