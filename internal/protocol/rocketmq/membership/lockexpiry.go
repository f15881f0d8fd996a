package membership

import (
	"strings"

	"trine/internal/core"
)

// documentChanged restarts the idle time of a lock document. It ignores other documents.
func (ls *Locks) documentChanged(d *core.Document) {
	if !strings.HasPrefix(d.Key, LockPrefix) {
		return
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if d.Value == nil {
		delete(ls.documents, d.Key)
	} else {
		ls.documents[d.Key] = &idleDocument{revision: d.Revision}
	}
}

// deleteIdle deletes the lock documents of groups whose consumers have left without unlocking their queues. All nodes track
// the idle times, but only the metadata leader deletes.
func (ls *Locks) deleteIdle(now core.Time, isLeader bool) {
	if deletions := ls.sweep(now); len(deletions) > 0 && isLeader {
		ls.node.Cluster().Put(deletions, func(core.Revision, error) {}) // the next sweep retries
	}
}

// sweep returns the changes that delete idle documents, if a sweep is due.
func (ls *Locks) sweep(now core.Time) (deletions []core.Change) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if now < ls.sweepAt {
		return nil
	}
	ls.sweepAt = now + sweepInterval
	for key, d := range ls.documents {
		if d.deadline == 0 {
			d.deadline = now + lockKeepMs*core.Millisecond
		}
		if now >= d.deadline && len(deletions) < sweepMax {
			deletions = append(deletions, core.Change{Key: key, Expect: d.revision})
		}
	}
	return deletions
}
