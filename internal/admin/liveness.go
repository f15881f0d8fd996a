package admin

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"trine/internal/util/uptime"
)

const (
	// loopStallMax is how long the event loops may take to answer a check. It equals the systemd unit's WatchdogSec.
	loopStallMax = 30 * time.Second
	// loopCheckInterval limits the rate of checks, because each one pauses all loops and the probe needs no login.
	loopCheckInterval = time.Second
)

// liveness serves /livez. A probe starts a check of the event loops, but does not wait for it, so a busy node responds
// within any timeout. Later probes fail while that check is overdue. The loops never wait for a disk or a peer.
type liveness struct {
	mu      sync.Mutex
	check   func(context.Context) error // nil while the node starts
	began   time.Time                   // of the last check
	pending bool
}

// SetLoopCheck makes /livez depend on check, which returns once all event loops have responded or the node has stopped.
func (a *Admin) SetLoopCheck(check func(context.Context) error) {
	a.liveness.mu.Lock()
	defer a.liveness.mu.Unlock()
	a.liveness.check = check
}

func (l *liveness) serve(w http.ResponseWriter, _ *http.Request) {
	waited := l.probe()
	if waited > loopStallMax {
		http.Error(w, fmt.Sprintf("event loops have not responded for %v", waited.Round(time.Second)), http.StatusServiceUnavailable)
		return
	}
	w.Write([]byte("alive\n"))
}

// probe returns the age of the pending check. If there is none, it starts one when that is due, and returns 0.
func (l *liveness) probe() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending {
		return uptime.Since(l.began)
	}
	if l.check != nil && uptime.Since(l.began) >= loopCheckInterval {
		l.began, l.pending = uptime.Now(), true
		go l.run(l.check)
	}
	return 0
}

func (l *liveness) run(check func(context.Context) error) {
	_ = check(context.Background()) // a node that has failed exits by itself
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = false
}
