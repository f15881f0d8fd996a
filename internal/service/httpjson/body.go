package httpjson

import (
	"context"
	"io"
	"net/http"
	"time"

	"trine/internal/core"
	"trine/internal/util/memory"
	"trine/internal/util/uptime"
)

const (
	// unreservedBodyBytes are read without a reservation, so that ordinary commands never wait for memory.
	unreservedBodyBytes = 32 << 10
	// bodyCopies covers the buffer while it grows, the decoded values, and the copy for the audit log.
	bodyCopies     = 4
	bodyMemoryWait = 30 * time.Second
)

var errBodyMemory = core.Fail("read request", core.Unavailable, "the node is low on memory (--memory-max); retry later")

// bodyMemory has the reservations of one request.
type bodyMemory struct {
	account  *memory.Account
	reserved memory.Reservation
	response memory.Reservation // see KeepUntilSent
	control  *http.ResponseController
}

type bodyMemoryKey struct{}

// WithAccount returns a writer that counts large responses, and a request for which LimitBody reserves memory. Both fail
// if the client stalls while memory is low. Call release after the handler has returned.
func WithAccount(w http.ResponseWriter, r *http.Request, account *memory.Account) (_ http.ResponseWriter, _ *http.Request, release func()) {
	if account == nil || r.Context().Value(bodyMemoryKey{}) != nil {
		return w, r, func() {}
	}
	m := &bodyMemory{account: account, control: http.NewResponseController(w)}
	return &countingWriter{w, m}, r.WithContext(context.WithValue(r.Context(), bodyMemoryKey{}, m)), func() {
		m.reserved.Release()
		m.response.Release()
	}
}

// KeepUntilSent takes over the reservation for a response, if the request is from WithAccount. Call it at most once.
func KeepUntilSent(r *http.Request, reserved *memory.Reservation) {
	if m, ok := r.Context().Value(bodyMemoryKey{}).(*bodyMemory); ok {
		m.response, *reserved = *reserved, memory.Reservation{}
	}
}

// LimitBody is like http.MaxBytesReader for a body that the handler keeps in memory. Reading a large body waits until
// memory for all of it is reserved, so read it only after authenticating the caller.
func LimitBody(w http.ResponseWriter, r *http.Request, limit int64) io.ReadCloser {
	body := http.MaxBytesReader(w, r.Body, limit)
	size := limit
	if r.ContentLength >= 0 {
		size = min(size, r.ContentLength)
	}
	m, ok := r.Context().Value(bodyMemoryKey{}).(*bodyMemory)
	if !ok || size <= unreservedBodyBytes {
		return body
	}
	return &reservingBody{ReadCloser: body, bodyMemory: m, ctx: r.Context(), needed: int(size) * bodyCopies}
}

type reservingBody struct {
	io.ReadCloser
	*bodyMemory
	ctx          context.Context
	needed, read int
	waited       time.Duration // for the client, since read last passed a multiple of progressBytes
}

func (b *reservingBody) Read(p []byte) (int, error) {
	if b.read >= unreservedBodyBytes && b.reserved.Bytes() == 0 {
		ctx, cancel := context.WithTimeout(b.ctx, bodyMemoryWait)
		defer cancel()
		reserved, err := b.account.Reserve(ctx, memory.HTTP, b.needed, b.needed)
		if err != nil {
			return 0, errBodyMemory
		}
		b.reserved = reserved
	}
	if b.reserved.Bytes() > 0 {
		stop := b.watch(memory.StallTimeout-b.waited, b.control.SetReadDeadline)
		defer stop()
	}
	began := uptime.Now()
	n, err := b.ReadCloser.Read(p)
	b.waited += uptime.Since(began)
	if b.read%progressBytes+n >= progressBytes {
		b.waited = 0
	}
	b.read += n
	return n, err
}
