package panics

import (
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// logInterval limits the stacks in the log, because a client repeats the request that failed.
const logInterval = time.Second

// state belongs to the whole process, as is the effect of a panic that is not recovered.
var state struct {
	contained atomic.Bool
	count     atomic.Uint64
	loggedAt  atomic.Int64 // in Unix nanoseconds
}

// Contain sets whether a panic in a protocol handler ends only the handler's connection. By default it ends the
// process, so that no test can overlook one. Decision 034 describes which code is covered.
func Contain(on bool) { state.contained.Store(on) }

// Contained reports whether panics are contained.
func Contained() bool { return state.contained.Load() }

// Count returns the number of panics that this process has contained.
func Count() uint64 { return state.count.Load() }

// Recover, when deferred, stops a panic, reports it with the given log attributes, and calls then.
func Recover(then func(), attrs ...any) {
	if !state.contained.Load() {
		return
	}
	if v := recover(); v != nil {
		Report(v, attrs...)
		then()
	}
}

// ReportHTTP reports the panics of a handler, which net/http recovers by closing the connection.
func ReportHTTP(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			v := recover()
			if v == nil {
				return
			}
			if v != http.ErrAbortHandler {
				Report(v, "protocol", "http", "client", r.RemoteAddr)
			}
			panic(http.ErrAbortHandler)
		}()
		h.ServeHTTP(w, r)
	})
}

// Report counts and logs a panic. Call it from the deferred function, while the stack still shows the cause.
func Report(v any, attrs ...any) {
	state.count.Add(1)
	now, last := time.Now().UnixNano(), state.loggedAt.Load()
	if d := now - last; d >= 0 && d < int64(logInterval) || !state.loggedAt.CompareAndSwap(last, now) {
		return
	}
	slog.Error("recovered from a panic; please report this bug", append(attrs, "panic", fmt.Sprint(v), "stack", string(debug.Stack()))...)
}
