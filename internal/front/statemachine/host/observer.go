package host

import (
	"context"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/statemachine"
)

// observerIdle is how long an unused machine is kept. It is far shorter than the life of a tombstone, so a machine
// cannot miss a deletion.
const observerIdle = 2 * core.Minute

// observer reads streams into machines that never lead. It shows the committed state of a coordinator on any node,
// also where no coordinator runs. It is safe for concurrent use.
type observer struct {
	cfg *Config

	mu       sync.Mutex
	machines map[core.StreamID]*observed
}

type observed struct {
	used core.Time // guarded by observer.mu

	mu     sync.Mutex
	runner *statemachine.Runner
	next   core.Offset
}

// Observe applies the new records of a partition's stream, and passes the machine to use, which must not keep it.
func (hs *Hosts) Observe(ctx context.Context, partition int32, s *core.Stream, use func(statemachine.Machine)) error {
	m := hs.observer.machine(partition, s.ID)
	m.mu.Lock()
	defer m.mu.Unlock()
	var coder record.Coder
	defer coder.Close()
	for end := core.Offset(-1); end < 0 || m.next < end; {
		read := core.Read{BytesMax: loadBytes, Parts: []core.ReadPart{{Stream: s.ID, From: m.next, BytesMax: loadBytes}}}
		answers, err := front.Await(ctx, func(done func([]core.ReadAnswer, error)) {
			hs.cfg.Log().Read(read, func(as []core.ReadAnswer) { done(slices.Clone(as), nil) })
		})
		if err != nil {
			return err
		}
		a := &answers[0]
		if core.KindOf(a.Err) == core.OutOfRange && a.Start > m.next {
			m.next = a.Start
			continue
		}
		if a.Err != nil {
			return a.Err
		}
		if end < 0 {
			end = a.Committed
		}
		if len(a.Batches) == 0 {
			break
		}
		for _, b := range a.Batches {
			h, err := record.Parse(b)
			if err == nil {
				err = m.runner.Load(&coder, b, m.next, h.Next())
			}
			if err != nil {
				return &core.Error{Op: "read coordinator state", Name: s.Name, Kind: core.Invalid, Err: err}
			}
			m.next = max(m.next, h.Next())
		}
	}
	use(m.runner.Machine())
	return nil
}

func (o *observer) machine(partition int32, id core.StreamID) *observed {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.cfg.Now().Mono
	m := o.machines[id]
	if m == nil {
		m = &observed{runner: statemachine.NewRunner(o.cfg.Machine(partition))}
		o.machines[id] = m
		o.cfg.Later(now+observerIdle, func() { o.expire(id) })
	}
	m.used = now
	return m
}

func (o *observer) expire(id core.StreamID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if at := o.machines[id].used + observerIdle; at > o.cfg.Now().Mono {
		o.cfg.Later(at, func() { o.expire(id) })
		return
	}
	delete(o.machines, id)
}
