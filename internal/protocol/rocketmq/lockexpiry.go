package rocketmq

import (
	"sync"

	"trine/internal/core"
	"trine/internal/front"
)

const (
	// lockDocumentIdle is how long the locks of a group stay in the cluster metadata after their last change.
	lockDocumentIdle  = 10 * lockMs * core.Millisecond
	lockSweepInterval = 10 * core.Second
	lockSweepMax      = 256 // documents that one sweep deletes
)

// lockExpiry deletes the lock documents of groups whose consumers have left without unlocking their queues.
type lockExpiry struct {
	mu        sync.Mutex
	documents map[string]*idleDocument // by key
	sweepAt   core.Time
}

type idleDocument struct {
	revision core.Revision
	deadline core.Time // 0 until a sweep has seen the revision
}

func (e *lockExpiry) changed(d *core.Document) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if d.Value == nil {
		delete(e.documents, d.Key)
		return
	}
	e.documents[d.Key] = &idleDocument{revision: d.Revision}
}

// tick deletes the idle documents if this node leads the cluster metadata.
func (e *lockExpiry) tick(now core.Time, cluster front.Cluster, leads bool) {
	if expired := e.sweep(now); len(expired) > 0 && leads {
		cluster.Put(expired, func(core.Revision, error) {}) // the next sweep retries
	}
}

// sweep returns the changes that delete idle documents, if a sweep is due.
func (e *lockExpiry) sweep(now core.Time) (expired []core.Change) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if now < e.sweepAt {
		return nil
	}
	e.sweepAt = now + lockSweepInterval
	for key, d := range e.documents {
		if d.deadline == 0 {
			d.deadline = now + lockDocumentIdle
		}
		if now >= d.deadline && len(expired) < lockSweepMax {
			expired = append(expired, core.Change{Key: key, Expect: d.revision})
		}
	}
	return expired
}
