package rocketmq

import (
	"sync"

	"trine/internal/core"
)

// pendingCommitWait limits how long an offset query waits for commits that cannot be replicated. Clients time out
// after 3 s.
const pendingCommitWait = core.Second

// pendingCommits lets an offset query wait for the commits that this node has already received. Clients commit
// one-way when they shut down or give up a queue, and the next consumer queries the offset at once. RocketMQ applies a
// commit on arrival, so that consumer does not receive the messages again.
type pendingCommits struct {
	mu sync.Mutex
	// newest holds the queries that wait for the most recent append, or is nil if that append has completed. Appends
	// complete in order.
	newest *[]func()
}

// begin registers an append, and returns the function to call when it has completed.
func (p *pendingCommits) begin() func(error) {
	waiting := new([]func())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newest = waiting
	return func(error) {
		p.mu.Lock()
		if p.newest == waiting {
			p.newest = nil
		}
		p.mu.Unlock()
		for _, do := range *waiting {
			do()
		}
	}
}

// afterPendingCommits calls do when the commits received so far have completed, or after pendingCommitWait.
func (o *offsets) afterPendingCommits(do func()) {
	p := &o.pending
	p.mu.Lock()
	if p.newest == nil {
		p.mu.Unlock()
		do()
		return
	}
	once := sync.OnceFunc(do)
	*p.newest = append(*p.newest, once)
	p.mu.Unlock()
	o.f.after(pendingCommitWait, func(core.Now) { once() })
}
