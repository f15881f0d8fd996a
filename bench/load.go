package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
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
	Seconds  float64 `json:"seconds,omitempty"`  // of a start
	IdleCPU  float64 `json:"idle_cpu,omitempty"` // of one core
	LoadAvg  float64 `json:"load_average"`
	Others   float64 `json:"others_cpu,omitempty"` // of all processors: neither broker nor client
	Messages int64   `json:"messages,omitempty"`
	P50      float64 `json:"p50_ms,omitempty"` // end to end, from when a message was due
	P99      float64 `json:"p99_ms,omitempty"`
	Most     float64 `json:"most_ms,omitempty"`
	Acked99  float64 `json:"acknowledged_p99_ms,omitempty"` // from when it was due, too
	Unowned  float64 `json:"unowned_ms,omitempty"`          // in a rebalance: the mean time in which a revoked partition has no consumer
}

// measure runs a row's load against a broker: warm-up, then the measured span.
func (c *cluster) measure(ctx context.Context, warm time.Duration) (m measured, err error) {
	setup, cancel := context.WithTimeout(ctx, 60*time.Second)
	l, err := c.row.load(setup, c)
	if err != nil {
		cancel()
		return m, fmt.Errorf("start load: %w", err)
	}
	defer cancel()
	defer l.end()
	time.Sleep(warm)
	pids := c.pids()
	profiled := c.profiles(c.o.span)
	defer profiled()
	used, n := spending(pids), l.done.Load()
	time.Sleep(c.o.span)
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

// throughput measures the loads of rows that share a cluster, each twice on the peer: forwards and backwards,
// so that none gains by what was compiled for those before it.
func throughput(ctx context.Context, o *options, rs []*row) []outcome {
	outs := make([]outcome, len(rs))
	order := make([]int, len(rs))
	for i := range order {
		order[i] = i
	}
	err := inTurn(ctx, o, rs[0], func(ctx context.Context, c *cluster, warm time.Duration) error {
		for _, i := range order {
			c.row = rs[i]
			m, err := c.measure(ctx, warm)
			if err == nil {
				outs[i].add(c.trine, m)
			} else if outs[i].Error == "" { // the other rows go on
				outs[i].Error = side(c.trine) + ": " + err.Error()
			}
			warm = o.warm
		}
		slices.Reverse(order)
		return nil
	})
	for i, r := range rs {
		outs[i] = outs[i].of(r, err)
	}
	return outs
}

// inTurn measures in the order A B B A.
func inTurn(ctx context.Context, o *options, r *row,
	measure func(ctx context.Context, c *cluster, warm time.Duration) error) error {
	for _, turn := range []struct {
		trine bool
		times int
	}{{true, 1}, {false, 2}, {true, 1}} {
		if turn.trine && o.only == "peer" || !turn.trine && o.only == "trine" {
			continue
		}
		c, err := start(ctx, o, r, turn.trine)
		if err != nil {
			return err
		}
		warm := o.warm
		if !turn.trine {
			warm = o.warmPeer
		}
		for range turn.times {
			if err := measure(ctx, c, warm); err != nil {
				c.stop()
				return fmt.Errorf("%s: %w", side(turn.trine), err)
			}
			warm = o.warm // it has compiled by now
		}
		c.stop()
	}
	return nil
}
