package socket

import (
	"context"
	"sync"
	"time"

	"trine/internal/core"
)

// Socketless is a Wire without a socket: by it a node carries out a protocol's requests that came in
// another way, with all checks and replies.
type Socketless struct {
	sync.Mutex // the Wire's lock; guards all but info and clock
	out        Output
	info       Info
	clock      func() core.Now
	woken      chan struct{}
	tickAt     core.Time
	over       bool
	err        error
	closed     bool // the connection knows it
}

// NewSocketless makes a Wire for a connection that was made by somebody else's request.
func NewSocketless(client Info, clock func() core.Now) *Socketless {
	return &Socketless{info: client, clock: clock, woken: make(chan struct{}, 1)}
}

func (w *Socketless) Out() *Output { return &w.out }

func (w *Socketless) Wake() {
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

func (w *Socketless) TickAt(t core.Time) {
	if t != 0 && (w.tickAt == 0 || t < w.tickAt) {
		w.tickAt = t
	}
	w.Wake()
}

func (w *Socketless) Owe(int)           {}
func (w *Socketless) Gathered(int, int) {}
func (w *Socketless) Hold(bool)         {}
func (w *Socketless) Ready()            {}

func (w *Socketless) End(err error) {
	w.over, w.err = true, err
	w.Wake()
}

func (w *Socketless) Now() core.Now { return w.clock() }
func (w *Socketless) Info() Info    { return w.info }

// Close ends the connection, once.
func (w *Socketless) Close(c Conn) {
	w.Lock()
	defer w.Unlock()
	if !w.closed {
		w.closed, w.over = true, true
		c.Closed(w.Now(), nil)
		w.out.Close()
	}
}

// Feed hands bytes to the connection.
func (w *Socketless) Feed(c Conn, b []byte) {
	if len(b) == 0 {
		return
	}
	w.Lock()
	defer w.Unlock()
	if err := c.Feed(w.Now(), b); err != nil {
		w.End(err)
	}
	w.Wake()
}

// Await waits until the connection may have something to say, lets it do what is due, and appends what it
// has said to b.
func (w *Socketless) Await(ctx context.Context, c Conn, b []byte) ([]byte, error) {
	if err := w.ended(); err != nil {
		return b, err
	}
	if err := w.wait(ctx); err != nil {
		return b, err
	}
	w.Lock()
	defer w.Unlock()
	now := w.Now()
	if w.tickAt != 0 && w.tickAt <= now.Mono && !w.over {
		w.tickAt = 0
		w.TickAt(c.Tick(now))
	}
	parts, _ := w.out.Take(nil, nil)
	for _, p := range parts {
		b = append(b, p...)
	}
	w.out.Sent(parts)
	if !w.over {
		c.Drained(now)
	}
	return b, nil
}

func (w *Socketless) wait(ctx context.Context) error {
	w.Lock()
	at := w.tickAt
	w.Unlock()
	var due <-chan time.Time
	if at != 0 {
		t := time.NewTimer(time.Duration(max(at-w.Now().Mono, 0)))
		defer t.Stop()
		due = t.C
	}
	select {
	case <-w.woken:
	case <-due:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// ended gives what the connection ended with, if it did.
func (w *Socketless) ended() error {
	w.Lock()
	defer w.Unlock()
	if !w.over || w.out.Len() > 0 {
		return nil
	}
	return &core.Error{Op: "send internal request", Kind: core.Unavailable, Err: w.err}
}
