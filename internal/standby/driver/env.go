package driver

import (
	"bytes"
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/backup"
	"trine/internal/core"
)

// How long the local cluster may take. Some requests get no response at all while it has no quorum.
const (
	catalogTimeout = 10 * time.Second
	streamTimeout  = 15 * time.Second
)

// env implements standby.Env. Its callbacks run on the executor behind post.
type env struct {
	core     backup.Core
	clock    func() core.Now
	post     func(func())
	callNode func(core.NodeID, []byte) ([]byte, error) // blocks
}

// withDeadline returns a callback that any goroutine may call. It posts done exactly once, with an error if the
// callback is not called in time.
func withDeadline[T any](e *env, op string, timeout time.Duration, done func(T, error)) func(T, error) {
	var called atomic.Bool
	finish := func(v T, err error) {
		if !called.Swap(true) {
			e.post(func() { done(v, err) })
		}
	}
	timer := time.AfterFunc(timeout, func() {
		finish(*new(T), core.Fail(op, core.Unknown, "no response from the local cluster within %v", timeout))
	})
	return func(v T, err error) {
		timer.Stop()
		finish(v, err)
	}
}

// errorWithDeadline is withDeadline for a callback without a result.
func errorWithDeadline(e *env, op string, timeout time.Duration, done func(error)) func(error) {
	finish := withDeadline(e, op, timeout, func(_ struct{}, err error) { done(err) })
	return func(err error) { finish(struct{}{}, err) }
}

func (e *env) Now() core.Now                           { return e.clock() }
func (e *env) Self() core.Peer                         { return e.core.Self() }
func (e *env) Version() int                            { return e.core.Cluster().Version() }
func (e *env) Nodes() []core.NodeInfo                  { return e.core.Cluster().Nodes() }
func (e *env) Lookup(name string) *core.Stream         { return e.core.Streams().Lookup(name) }
func (e *env) List(prefix string) []*core.Stream       { return e.core.Streams().List(prefix) }
func (e *env) Get(key string) (core.Document, bool)    { return e.core.Cluster().Get(key) }
func (e *env) Documents(prefix string) []core.Document { return e.core.Documents(prefix) }

func (e *env) After(d core.Time, f func()) {
	if d <= 0 {
		e.post(f)
		return
	}
	time.AfterFunc(time.Duration(d), func() { e.post(f) })
}

func (e *env) Put(changes []core.Change, done func(error)) {
	finish := errorWithDeadline(e, "change cluster metadata", catalogTimeout, done)
	e.core.Cluster().Put(changes, func(_ core.Revision, err error) { finish(err) })
}

// Sync keeps its promise about earlier changes because the node reports them first, and post preserves the order.
func (e *env) Sync(done func(error)) {
	e.core.Cluster().Sync(errorWithDeadline(e, "read cluster metadata", catalogTimeout, done))
}

func (e *env) Append(appends []core.Append, done func(error)) {
	results := &appendResults{pending: len(appends), done: errorWithDeadline(e, "append", streamTimeout, done)}
	for i := range appends {
		// A batch can stay in the node's cache, where it must not keep a whole response in memory.
		appends[i].Batch, appends[i].To = bytes.Clone(appends[i].Batch), results
	}
	if len(appends) == 0 {
		results.done(nil)
	}
	e.core.Log().Append(appends)
}

// appendResults collects the results of one call of Append.
type appendResults struct {
	mu      sync.Mutex
	pending int
	err     error
	done    func(error)
}

func (r *appendResults) Appended(_ uint64, _ core.Appended, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = cmp.Or(r.err, err)
	if r.pending--; r.pending == 0 {
		r.done(r.err)
	}
}

func (e *env) Read(r core.Read, done func([]core.ReadAnswer)) {
	parts := len(r.Parts)
	finish := withDeadline(e, "read", streamTimeout, func(answers []core.ReadAnswer, err error) {
		for len(answers) < parts {
			answers = append(answers, core.ReadAnswer{Err: err})
		}
		done(answers)
	})
	e.core.Log().Read(r, func(answers []core.ReadAnswer) { finish(answers, nil) })
}

func (e *env) Find(f core.Find, done func(core.Found, error)) {
	e.core.Log().Find(f, withDeadline(e, "find offset", streamTimeout, done))
}

func (e *env) Trim(t core.Trim, done func(error)) {
	finish := errorWithDeadline(e, "trim", streamTimeout, done)
	e.core.Log().Trim(t, func(_ core.Offset, err error) { finish(err) })
}

func (e *env) Adopt(a core.Adoption, done func(error)) {
	e.core.Queue().Adopt(a, errorWithDeadline(e, "copy acknowledgments", streamTimeout, done))
}

func (e *env) Track(r core.TrackRequest, done func(error)) {
	finish := errorWithDeadline(e, "copy stored offsets", streamTimeout, done)
	e.core.Streams().Track(r, func(_ core.Tracking, err error) { finish(err) })
}

func (e *env) Progress(a core.ProgressAsk, done func(core.ProgressReport, error)) {
	e.core.Log().Progress(a, withDeadline(e, "report progress", streamTimeout, done))
}

func (e *env) CallNode(node core.NodeID, request []byte, done func([]byte, error)) {
	go func() {
		response, err := e.callNode(node, request)
		e.post(func() { done(response, err) })
	}()
}
