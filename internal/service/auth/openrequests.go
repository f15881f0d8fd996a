package auth

import (
	"context"
	"net/http"
	"sync"
	"time"

	"trine/internal/core"
)

// abortGrace is how long an aborted request may take to send its error response.
const abortGrace = time.Second

// OpenRequests are the HTTP requests that a node is serving. The zero value is ready to use.
type OpenRequests struct {
	mu  sync.Mutex
	all map[*openRequest]struct{} // those that Caller has authenticated
}

// openRequest is guarded by the mutex of its OpenRequests.
type openRequest struct {
	in       *OpenRequests
	response http.ResponseWriter
	cancel   context.CancelFunc
	finished bool

	backend, user string
}

type openRequestKey struct{}

// Track returns a request that AbortBlocked can end. Call finish before the handler returns.
func (o *OpenRequests) Track(w http.ResponseWriter, r *http.Request) (tracked *http.Request, finish func()) {
	ctx, cancel := context.WithCancel(r.Context())
	q := &openRequest{in: o, response: w, cancel: cancel}
	return r.WithContext(context.WithValue(ctx, openRequestKey{}, q)), func() {
		cancel()
		o.mu.Lock()
		defer o.mu.Unlock()
		q.finished = true
		delete(o.all, q)
	}
}

// trackCaller records who has sent a request from Track. It returns an error if a block has arrived since the login,
// which AbortBlocked may have handled already.
func (g *Gate) trackCaller(ctx context.Context, p Principal) error {
	if q, ok := ctx.Value(openRequestKey{}).(*openRequest); ok {
		q.setCaller(p)
	}
	return g.refuseBlocked(p)
}

func (g *Gate) refuseBlocked(p Principal) error {
	if g.Blocked(p.AuditBackend(), p.User) {
		return failure("log in", p.User, core.Denied, string(IsBlocked))
	}
	return nil
}

func (q *openRequest) setCaller(p Principal) {
	o := q.in
	o.mu.Lock()
	defer o.mu.Unlock()
	if q.finished {
		return
	}
	if o.all == nil {
		o.all = map[*openRequest]struct{}{}
	}
	q.backend, q.user, o.all[q] = p.AuditBackend(), p.User, struct{}{}
}

// AbortBlocked ends the requests of blocked users, even if their handlers are waiting for the client.
func (o *OpenRequests) AbortBlocked(s *Snapshot) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for q := range o.all {
		if s.Blocked(q.backend, q.user) {
			delete(o.all, q)
			q.cancel()
			control := http.NewResponseController(q.response) // its methods fail only if the client is gone
			_ = control.SetReadDeadline(time.Now())
			_ = control.SetWriteDeadline(time.Now().Add(abortGrace))
		}
	}
}
