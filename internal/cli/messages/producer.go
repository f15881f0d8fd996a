package messages

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/bulk"
	"trine/internal/util/english"
)

// After a batch of lingerAfter messages, the next one may fill for the duration linger. Small batches cost the
// cluster much more per message.
const (
	lingerAfter = 100
	linger      = 20 * time.Millisecond
)

// numberedBatch is a batch with the number of each message in the input.
type numberedBatch struct {
	bulk.Batch
	numbers []int
}

// producer sends one batch at a time, which keeps the order. Meanwhile, a goroutine reads the next batch.
// While the input is slow, each message is sent without delay.
type producer struct {
	*session
	input       *input
	atLeastOnce bool

	sticky      int // see bulk.Target
	stickyBytes int // sent since sticky changed

	mu       sync.Mutex
	changed  *sync.Cond
	pending  *numberedBatch
	limit    int  // messages in pending
	bytesMax int  // of pending
	due      bool // pending is full, or has lingered for long enough
	finished bool
	inputErr error
	inputAt  int // the number of the message that inputErr refers to

	acknowledged, unknown int
	firstFailed           int // the number of the first message that was not acknowledged, or 0
	acknowledgedLater     int // messages after that one
}

func newProducer(s *session, in *input, atLeastOnce bool) *producer {
	p := &producer{session: s, input: in, atLeastOnce: atLeastOnce, sticky: rand.IntN(1 << 20),
		pending: &numberedBatch{}, limit: bulk.BatchMessages}
	p.bytesMax = p.batchBytes()
	p.changed = sync.NewCond(&p.mu)
	if s.target.Kind != bulk.Topic {
		// AMQP does not say which message of a batch it refused, so the first message tests the permissions alone.
		p.limit = 1
	}
	return p
}

// run sends the input. After interrupted ends, it only waits for the current batch, unless aborted ends too.
func (p *producer) run(interrupted, aborted context.Context) error {
	go p.read(interrupted) // ends with the input or the process
	defer context.AfterFunc(interrupted, p.setDue)()
	for b := new(numberedBatch); ; {
		b = p.swap(interrupted, b)
		switch {
		case interrupted.Err() != nil:
			return errors.New("interrupted")
		case b.Count > 0:
			if err := p.send(interrupted, aborted, b); err != nil {
				return err
			}
		case p.inputErr != nil:
			p.firstFailed = p.inputAt
			return fmt.Errorf("%s: %w", p.input.place(p.inputAt), p.inputErr)
		default:
			return nil
		}
	}
}

func (p *producer) setDue() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.due = true
	p.changed.Broadcast()
}

func (p *producer) read(interrupted context.Context) {
	at, err := p.input.read(interrupted, p.add)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.finished, p.inputAt, p.inputErr = true, at, err
	p.changed.Broadcast()
}

// add waits until m fits into the pending batch, and appends it. A large message gets a batch of its own.
func (p *producer) add(m *bulk.Message, number int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.pending.Count >= p.limit || p.pending.Count > 0 && len(p.pending.Data)+m.Size() > p.bytesMax {
		p.due = true
		p.changed.Broadcast()
		p.changed.Wait()
	}
	p.pending.Add(m)
	if p.pending.numbers = append(p.pending.numbers, number); p.pending.Count == 1 {
		p.changed.Broadcast()
	}
}

// batchBytes returns the size of the next batch. The node needs several times that much memory, so a batch stays far
// below the node's limit for requests.
func (p *producer) batchBytes() int {
	return min(p.sizer.Bytes(), max(p.target.BytesMax/8, bulk.BatchBytes), p.target.BytesMax)
}

// swap waits for pending messages and returns them. The result is empty at the end of the input.
func (p *producer) swap(ctx context.Context, used *numberedBatch) *numberedBatch {
	p.mu.Lock()
	defer p.mu.Unlock()
	if used.Count < lingerAfter {
		p.due = true
	} else {
		defer time.AfterFunc(linger, p.setDue).Stop()
	}
	for (p.pending.Count == 0 || !p.due) && !p.finished && ctx.Err() == nil {
		p.changed.Wait()
	}
	used.Reset()
	used.numbers = used.numbers[:0]
	b := p.pending
	p.pending, p.limit, p.bytesMax, p.due = used, bulk.BatchMessages, p.batchBytes(), false
	p.changed.Broadcast()
	return b
}

// send produces a batch. Without atLeastOnce, it repeats only messages that were certainly not stored.
func (p *producer) send(interrupted, aborted context.Context, b *numberedBatch) error {
	var acknowledged []int      // the numbers of the batch's messages, if it fails in part
	uncertain := map[int]bool{} // the numbers of those whose outcome was unknown in any attempt
	for {
		began := time.Now()
		result := p.attempt(aborted, b)
		if result.Error == "" {
			p.sizer.Observe(len(b.Data), time.Since(began))
			p.acknowledged, p.failingSince = p.acknowledged+b.Count, time.Time{}
			if p.stickyBytes += len(b.Data); p.stickyBytes >= bulk.BatchBytes/2 {
				p.sticky, p.stickyBytes = p.sticky+1, 0
			}
			return nil
		}
		failed := slices.Sorted(slices.Values(slices.Concat(result.NotStored, result.Unknown)))
		for i, number := range b.numbers {
			if _, found := slices.BinarySearch(failed, i); !found {
				p.acknowledged, acknowledged = p.acknowledged+1, append(acknowledged, number)
				delete(uncertain, number)
			}
		}
		for _, i := range result.Unknown {
			uncertain[b.numbers[i]] = true
		}
		err := fmt.Errorf("%s: %s", p.input.place(b.numbers[result.Failed]), term.Text(result.Error))
		if p.hasUnknownPartition(b, result.Failed) {
			err = fmt.Errorf("%w; to ignore the partitions in the input, add --partition -1", err)
		}
		if !result.Retry || len(uncertain) > 0 && !p.atLeastOnce || !p.backOff(interrupted, err) {
			p.unknown, p.firstFailed = len(uncertain), b.numbers[failed[0]]
			p.acknowledgedLater = len(slices.DeleteFunc(acknowledged, func(n int) bool { return n < p.firstFailed }))
			return err
		}
		b = b.subset(failed)
		p.sticky++ // another partition may be available
	}
}

// hasUnknownPartition reports whether the message at an index specifies a partition that the topic does not have.
func (p *producer) hasUnknownPartition(b *numberedBatch, index int) bool {
	all, _ := bulk.Decode(nil, b.Data) // Add encoded it
	return p.target.Kind == bulk.Topic && all[index].Partition >= p.target.Partitions
}

// attempt sends a batch once. It expresses a failed request in the form of a node's response.
func (p *producer) attempt(ctx context.Context, b *numberedBatch) *bulk.Produced {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	defer term.Waiting("waiting for acknowledgments")()
	var result bulk.Produced
	q := p.query()
	q.Set("sticky", strconv.Itoa(p.sticky))
	err := p.post(ctx, "produce", q, b.Data, produceTimeout, func(r io.Reader) error { return json.NewDecoder(r).Decode(&result) })
	if err == nil {
		return &result
	}
	all := make([]int, b.Count)
	for i := range all {
		all[i] = i
	}
	var refusal *remote.Refusal // a server error without a reason is from a proxy, which may have forwarded the batch
	if !connected.Load() || errors.As(err, &refusal) && (refusal.Reason != "" || refusal.Code < http.StatusInternalServerError) {
		return &bulk.Produced{NotStored: all, Error: err.Error(), Retry: temporary(err)}
	}
	return &bulk.Produced{Unknown: all, Error: err.Error(), Retry: true}
}

// subset returns a batch of the messages at the indexes.
func (b *numberedBatch) subset(indexes []int) *numberedBatch {
	all, _ := bulk.Decode(nil, b.Data) // Add encoded it
	part := &numberedBatch{}
	for _, i := range indexes {
		part.Add(&all[i])
		part.numbers = append(part.numbers, b.numbers[i])
	}
	return part
}

// report prints why the command failed and how far it got.
func (p *producer) report(err error, interrupted bool) error {
	text := countMessages(p.acknowledged) + " acknowledged"
	if p.unknown > 0 {
		text += fmt.Sprintf("; %s not acknowledged but possibly stored", countMessages(p.unknown))
	}
	if p.firstFailed > 0 {
		text += "; the first unacknowledged message is " + p.input.place(p.firstFailed)
	}
	if p.acknowledgedLater > 0 {
		text += fmt.Sprintf(", and the acknowledged messages include %s after it", english.Number(int64(p.acknowledgedLater)))
	}
	fmt.Fprintf(term.Stderr, "trine: %v\ntrine: %s\n", err, text)
	if interrupted {
		return exitInterrupted
	}
	return term.ErrReported
}
