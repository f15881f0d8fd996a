package httpjson

import (
	"context"
	"io"
	"net/http"
	"time"

	"trine/internal/core"
	"trine/internal/util/memory"
)

const (
	// unreservedBodyBytes are read without a reservation, so that ordinary commands never wait for memory.
	unreservedBodyBytes = 32 << 10
	// bodyCopies covers the buffer while it grows, the decoded values, and the copy for the audit log.
	bodyCopies     = 4
	bodyMemoryWait = 30 * time.Second
)

var errBodyMemory = core.Fail("read request", core.Unavailable, "the node is low on memory (--memory-max); retry later")

// bodyMemory is the reservation of one request.
type bodyMemory struct {
	account  *memory.Account
	reserved memory.Reservation
}

type bodyMemoryKey struct{}

// WithAccount returns a request for which LimitBody reserves memory. Call release after the handler has returned.
func WithAccount(r *http.Request, account *memory.Account) (_ *http.Request, release func()) {
	m := &bodyMemory{account: account}
	return r.WithContext(context.WithValue(r.Context(), bodyMemoryKey{}, m)), m.reserved.Release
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
	n, err := b.ReadCloser.Read(p)
	b.read += n
	return n, err
}
