package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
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
	// once is optional. Its work is measured from start to end, without a warm-up.
	once func(context.Context) error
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

// repeat runs work in the background, again and again, until it fails or the load ends.
func (l *load) repeat(ctx context.Context, work func(context.Context) error) {
	l.wait.Go(func() {
		for ctx.Err() == nil {
			if err := work(ctx); err != nil && ctx.Err() == nil {
				l.fail(err)
				return
			}
		}
	})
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
	Machine  float64 `json:"machine_cpu_us_per_message,omitempty"` // of the whole machine, less the client's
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

	// The figures of bench/run neighbors. Only the first of Trine's probes has the last two.
	QuietP99    float64 `json:"quiet_p99_ms,omitempty"`
	FreeCPU     float64 `json:"free_cpu,omitempty"` // share of all processors
	LongestStep float64 `json:"longest_step_ms,omitempty"`
	Elections   int     `json:"elections,omitempty"`

	PerConnection float64 `json:"kb_per_connection,omitempty"` // resident memory, less that of the empty broker
	Core          float64 `json:"percent_of_a_core,omitempty"`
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
	end := sync.OnceFunc(l.end)
	defer end()
	work := l.once
	if work == nil {
		work = func(ctx context.Context) error { return pause(ctx, c.o.span) }
		if err := pause(ctx, warm); err != nil {
			return m, err
		}
	}
	pids := c.pids()
	profiled := c.profiles(c.o.span)
	defer profiled()
	dirty, used, n := dirtyKiB(), spending(pids), l.done.Load()
	if err := work(ctx); err != nil {
		return m, err
	}
	n = l.done.Load() - n
	dirtied := dirtyKiB() - dirty
	used.until(&m, n)
	if n < 10 && l.once == nil { // once leaves no message in flight, so even a small count is exact
		err = fmt.Errorf("only %d messages were acknowledged in %v", n, time.Since(used.began))
	}
	if err := errors.Join(l.err(), err); err != nil {
		return m, err
	}
	profiled()
	end()
	m.Machine += float64(writebackCPU(dirtied).Microseconds()) / float64(n)
	return m, nil
}

// writebackCPU flushes the page cache, and returns the part of the flush's CPU time that is due to the given amount of
// data. A broker that leaves writing to the kernel would otherwise have that work done after the measurement.
func writebackCPU(kib float64) time.Duration {
	if kib < 1024 { // too little to measure
		return 0
	}
	all, before := dirtyKiB(), machineCPU()
	syscall.Sync()
	return time.Duration(float64(machineCPU()-before) * kib / max(all, kib))
}

// spent is what the broker, this program and all processes have used of the processors at a time.
type spent struct {
	pids              []int
	broker, own, busy time.Duration
	machine           time.Duration
	began             time.Time
}

var self = []int{os.Getpid()}

func spending(pids []int) *spent {
	return &spent{pids: pids, broker: cpu(pids), own: cpu(self), machine: machineCPU(), busy: busy(), began: time.Now()}
}

// until notes what was used since then for so many messages.
func (s *spent) until(m *measured, messages int64) {
	now := spending(s.pids)
	took, broker, own := now.began.Sub(s.began).Seconds(), now.broker-s.broker, now.own-s.own
	m.Others = max(0, (now.busy-s.busy-own-broker).Seconds()/took/processors)
	m.LoadAvg = loadAverage()
	m.RSS, m.Peak = memory(s.pids)
	m.Messages = messages
	m.CPU = float64(broker.Microseconds()) / float64(max(messages, 1))
	m.Machine = float64((now.machine - s.machine - own).Microseconds()) / float64(max(messages, 1))
	m.Client = float64(own.Microseconds()) / float64(max(messages, 1))
	m.Rate = float64(messages) / took
}
