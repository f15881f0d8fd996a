package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// load is a client at work: done counts what the broker acknowledged so far.
type load struct {
	done   atomic.Int64
	cancel context.CancelFunc
	wait   sync.WaitGroup
	mu     sync.Mutex
	failed error
	close  func()
}

// newLoad gives a load and the context in which its goroutines run until end.
func newLoad(ctx context.Context) (*load, context.Context) {
	l := &load{close: func() {}}
	ctx, l.cancel = context.WithCancel(ctx)
	return l, ctx
}

// fail keeps the first error.
func (l *load) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed == nil && err != nil {
		l.failed = err
	}
}

func (l *load) err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// end stops the client and waits for its goroutines.
func (l *load) end() {
	l.cancel()
	l.close()
	l.wait.Wait()
}

// measured is what one measurement of one broker gave.
type measured struct {
	CPU      float64 `json:"cpu_us_per_message,omitempty"`
	Client   float64 `json:"client_cpu_us_per_message,omitempty"`
	Rate     float64 `json:"messages_per_second,omitempty"` // in rows about a restart: streams made
	RSS      float64 `json:"rss_mib,omitempty"`
	Peak     float64 `json:"rss_peak_mib,omitempty"`
	Seconds  float64 `json:"seconds,omitempty"` // of a start
	LoadAvg  float64 `json:"load_average"`
	Others   float64 `json:"others_cpu,omitempty"` // of all processors: neither broker nor client
	Messages int64   `json:"messages,omitempty"`
	P50      float64 `json:"p50_ms,omitempty"` // end to end, from when a message was due
	P99      float64 `json:"p99_ms,omitempty"`
	Most     float64 `json:"most_ms,omitempty"`
	Acked99  float64 `json:"acknowledged_p99_ms,omitempty"` // from when it was due, too
	Unowned  float64 `json:"unowned_ms,omitempty"`          // in a rebalance: the mean time in which a revoked partition has no consumer
}

// sampleLoad runs the row's load for the warm-up time, and then measures it for the span.
func sampleLoad(ctx context.Context, c *cluster, warm time.Duration) (m measured, err error) {
	setup, cancel := context.WithTimeout(ctx, 2*time.Minute)
	l, err := c.row.load(setup, c)
	if err != nil {
		cancel()
		return m, fmt.Errorf("start load: %w", err)
	}
	defer cancel()
	defer l.end()
	if err := pause(ctx, warm); err != nil {
		return m, err
	}
	pids := c.pids()
	profiled := c.profiles(c.o.span)
	defer profiled()
	used, n := spending(pids), l.done.Load()
	if err := pause(ctx, c.o.span); err != nil {
		return m, err
	}
	n = l.done.Load() - n
	if used.until(&m, n); n < 10 {
		err = fmt.Errorf("only %d messages were acknowledged in %v", n, time.Since(used.began))
	}
	if err := errors.Join(l.err(), err); err != nil {
		return m, err
	}
	return m, nil
}

// spent is what the broker, this program and all processes have used of the processors at a time.
type spent struct {
	pids              []int
	broker, own, busy time.Duration
	began             time.Time
}

var self = []int{os.Getpid()}

func spending(pids []int) *spent { return &spent{pids, cpu(pids), cpu(self), busy(), time.Now()} }

// until notes what was used since then for so many messages.
func (s *spent) until(m *measured, messages int64) {
	now := spending(s.pids)
	took, broker, own := now.began.Sub(s.began).Seconds(), now.broker-s.broker, now.own-s.own
	m.Others = max(0, (now.busy-s.busy-own-broker).Seconds()/took/processors)
	m.LoadAvg = loadAverage()
	m.RSS, m.Peak = memory(s.pids)
	m.Messages = messages
	m.CPU = float64(broker.Microseconds()) / float64(max(messages, 1))
	m.Client = float64(own.Microseconds()) / float64(max(messages, 1))
	m.Rate = float64(messages) / took
}
