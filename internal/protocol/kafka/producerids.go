package kafka

import (
	"strconv"
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/protocol/kafka/interop"
)

const (
	producersKey = interop.ProducersKey
	producerStep = 1000 // ids that a node takes at a time

)

// producerIDs allocates producer IDs that are unique in the cluster: from a
// block that this node took by moving the document's number on.
type producerIDs struct {
	Cluster front.Cluster

	mu      sync.Mutex
	next    int64
	end     int64
	taking  bool
	waiting []func(int64, error)
}

// Take gives an id, or calls then with one once a block was taken.
func (p *producerIDs) Take(then func(int64, error)) (int64, bool) {
	p.mu.Lock()
	if p.next < p.end {
		id := p.next
		p.next++
		p.mu.Unlock()
		return id, true
	}
	p.waiting = append(p.waiting, then)
	first := !p.taking
	p.taking = true
	p.mu.Unlock()
	if first {
		p.block()
	}
	return -1, false
}

// Discard drops the rest of this node's block.
func (p *producerIDs) Discard() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = p.end
}

// Changed drops this node's block when a link has moved the IDs to another base; see interop.MoveProducerIDs.
func (p *producerIDs) Changed(ds []core.Document) {
	const jump = 1 << 32 // a block that is so far behind is not worth keeping either
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range ds {
		if n, _ := strconv.ParseInt(string(d.Value), 10, 64); d.Key == producersKey && max(n-p.end, p.end-n) > jump {
			p.next = p.end
		}
	}
}

// block takes the next block.
func (p *producerIDs) block() {
	var from int64
	front.UpdateOnLoop(p.Cluster, func(tx *front.Tx) error {
		var changes []core.Change
		from, changes = interop.ReserveProducerIDs(tx.Get, producerStep)
		tx.Apply(changes...)
		return nil
	}, func(err error) {
		if err != nil {
			p.blocked(0, 0, err)
			return
		}
		p.blocked(from, from+producerStep, nil)
	})
}

func (p *producerIDs) blocked(from, end int64, err error) {
	p.mu.Lock()
	waiting := p.waiting
	p.waiting, p.taking = nil, false
	if err == nil {
		p.next, p.end = from, end
	}
	p.mu.Unlock()
	for _, then := range waiting {
		if err != nil {
			then(-1, err)
			continue
		}
		if id, ok := p.Take(then); ok {
			then(id, nil)
		}
	}
}

// ambiguousProducer reports whether a batch could be mistaken for one that a link has copied from another cluster.
// Only the IDs that releases before 0.4.0 have issued can be ambiguous.
func (p *producing) ambiguousProducer(part *produced) bool {
	if part.stream.InitialRole != core.RoleFollowing {
		return false
	}
	h, err := record.Parse(part.batch)
	if err != nil || h.Magic != record.MagicNow || h.Producer < 0 || h.Producer >= interop.SequentialProducerIDs {
		return false
	}
	f := p.r.c.f
	count, since := interop.AmbiguousProducerIDs(f.core.Cluster().Get)
	return h.Producer < count && (part.stream.Created > since || f.migration != nil && f.migration.Covers(part.topic.name))
}

const ambiguousProducerMessage = "The producer ID may also be in use on the cluster that this topic was copied from. " +
	"Restart the producer."
