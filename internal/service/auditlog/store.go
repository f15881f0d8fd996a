package auditlog

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/util/ctxtime"
	"trine/internal/util/memory"
	"trine/internal/util/prom"
)

// Options configure a Store.
type Options struct {
	File      string // the path of the file with the changes; empty for no files
	FileBytes int64  // of all files together

	Core        front.Core // nil for no streams
	StreamBytes int64      // of all streams together
	Retention   time.Duration

	Account *memory.Account // counts and limits the records that wait to be stored
	Log     *slog.Logger
}

// class is a group of records with its own share of the space.
type class int

const (
	changes class = iota
	denials       // failed logins, denied requests, and failed requests without a user
	routine       // MQTT subscriptions and exclusive queues
)

func (c class) String() string { return [...]string{"changes", "denied", "routine"}[c] }

// share returns the class's part of a size limit.
func (c class) share(bytes int64) int64 { return bytes / 10 * [...]int64{8, 1, 1}[c] }

func classOf(r *audit.Record) class {
	if r.Outcome == audit.Denied || r.Operation == audit.Login || r.Outcome == audit.Failure && r.User == "" {
		return denials
	}
	if r.Routine || r.Protocol == "mqtt" { // an MQTT client can only change its own session
		return routine
	}
	return changes
}

const (
	queueLength   = 4096     // records of one class that wait for one sink
	queueBytes    = 32 << 20 // of their texts
	batchLength   = 64
	retryInterval = time.Second
	closeTimeout  = 2 * time.Second
)

// queueLength returns the number of records that can wait for one sink. It exceeds the changes of the largest request.
func (c class) queueLength() int {
	if c == changes {
		return queueLength + audit.MaxEffects
	}
	return queueLength
}

// textBytes returns the size of the texts in which records differ most.
func textBytes(r *audit.Record) int64 {
	n := len(r.User) + len(r.Object.Name) + len(r.Object.VHost) + len(r.Reason)
	for key, value := range r.Details {
		n += len(key) + len(value)
	}
	return int64(n)
}

// sink stores the records of one class.
type sink interface {
	// write stores all entries durably. After an error, it may have stored some of them.
	write(ctx context.Context, entries []entry) error
	// scan passes records to the search, newest first, until that has enough.
	scan(ctx context.Context, s *search) error
	close()
}

// entry is an encoded record.
type entry struct {
	time time.Time
	json []byte
}

// output is a sink with its queue.
type output struct {
	sink
	kind    string // "file" or "stream"
	class   class
	queue   chan *audit.Record
	bytes   atomic.Int64 // of the records in the queue
	writing atomic.Int64 // records that have left the queue, and are not stored yet
	dropped atomic.Uint64
}

// waiting returns the number of records that are not stored yet.
func (o *output) waiting() int { return len(o.queue) + int(o.writing.Load()) }

// Store receives the records of a Log. A nil Store stands for an audit log that is off.
type Store struct {
	o       Options
	outputs []*output
	run     string // makes IDs unique across nodes and restarts

	mu       sync.Mutex
	limiter  limiter
	sequence uint64
	closed   bool

	unsubscribe func()
	cancel      context.CancelFunc
	writers     sync.WaitGroup
}

// Open starts to store the records of log. It returns nil if the options have neither a file nor streams.
func Open(log *audit.Log, o Options) (*Store, error) {
	s := &Store{o: o, run: rand.Text()[:10]}
	add := func(kind string, c class, to sink) {
		s.outputs = append(s.outputs, &output{sink: to, kind: kind, class: c, queue: make(chan *audit.Record, c.queueLength())})
	}
	for _, c := range []class{changes, denials, routine} {
		if o.File != "" {
			file := newFileSink(o, c)
			if err := file.open(); err != nil {
				for _, out := range s.outputs {
					out.close()
				}
				return nil, err
			}
			add("file", c, file)
		}
		if o.Core != nil {
			add("stream", c, newStreamSink(o, c))
		}
	}
	if len(s.outputs) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	for _, out := range s.outputs {
		s.writers.Go(func() { s.drain(ctx, out) })
	}
	go func() {
		for ctxtime.Sleep(ctx, window) == nil {
			s.endWindow()
		}
	}()
	s.cancel, s.unsubscribe = cancel, log.Subscribe(s.add)
	return s, nil
}

// Close writes the records that are waiting, as far as that is possible within a short time.
func (s *Store) Close() {
	if s == nil {
		return
	}
	s.unsubscribe()
	s.endWindow()
	s.mu.Lock()
	s.closed = true
	for _, out := range s.outputs {
		close(out.queue)
	}
	s.mu.Unlock()
	defer s.cancel()
	done := make(chan struct{})
	go func() { s.writers.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(closeTimeout):
		s.o.Log.Warn("some audit records were not stored before shutdown")
	}
}

func (s *Store) add(r audit.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := classOf(&r)
	if r.Routine = c == routine; c != denials || s.limiter.admit(&r) {
		s.enqueue(&r, c)
	}
}

// endWindow stores the records that combine the denials above the limit.
func (s *Store) endWindow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.limiter.reset() {
		s.enqueue(r, denials)
	}
}

// enqueue passes a record to the outputs of its class without blocking. The lock is held.
func (s *Store) enqueue(r *audit.Record, c class) {
	if s.closed {
		return
	}
	s.sequence++
	r.ID = s.run + "-" + strconv.FormatUint(s.sequence, 10)
	for _, out := range s.outputs {
		if out.class != c {
			continue
		}
		if len(out.queue) == cap(out.queue) || out.bytes.Load() >= int64(min(queueBytes, s.o.Account.Limit(memory.Caches)/2)) {
			out.dropped.Add(1)
			continue
		}
		s.countQueued(out, textBytes(r))
		out.queue <- r
	}
}

// countQueued changes the size of an output's queue.
func (s *Store) countQueued(out *output, bytes int64) {
	out.bytes.Add(bytes)
	s.o.Account.Add(memory.Caches, int(bytes))
}

// drain writes an output's queue until that is closed. It repeats a write until it succeeds.
func (s *Store) drain(ctx context.Context, out *output) {
	defer out.close()
	take := func(r *audit.Record) entry {
		s.countQueued(out, -textBytes(r))
		return encode(r)
	}
	for first := range out.queue {
		batch := []entry{take(first)}
		for len(batch) < batchLength && len(out.queue) > 0 {
			batch = append(batch, take(<-out.queue))
		}
		out.writing.Store(int64(len(batch)))
		for attempt := 0; ; attempt++ {
			err := out.write(ctx, batch)
			if err == nil {
				out.writing.Store(0)
				break
			}
			if attempt%60 == 0 && ctx.Err() == nil {
				s.o.Log.Warn("failed to store audit records; retrying", "sink", out.kind, "class", out.class.String(), "err", err)
			}
			if ctxtime.Sleep(ctx, retryInterval) != nil {
				return
			}
		}
	}
}

func encode(r *audit.Record) entry {
	b, _ := json.Marshal(r) // a Record has no field that can fail
	return entry{r.Time, b}
}

// AddMetrics adds the number of dropped and waiting records to a page.
func (s *Store) AddMetrics(p *prom.Page) {
	p.Family("trine_audit_records_dropped_total", prom.Counter, "Audit records that were lost because too many were waiting to be stored.")
	for _, out := range s.outputs {
		p.Add(prom.Labels("sink", out.kind, "class", out.class.String()), float64(out.dropped.Load()))
	}
	p.Family("trine_audit_records_waiting", prom.Gauge, "Audit records that are waiting to be stored.")
	for _, out := range s.outputs {
		p.Add(prom.Labels("sink", out.kind, "class", out.class.String()), float64(out.waiting()))
	}
}
