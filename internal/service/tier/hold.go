package tier

import (
	"strconv"

	"trine/internal/core"
)

// A cluster that finds an unknown token in its marker may have been restored from a snapshot. The objects that it does
// not know can then contain the only copy of newer records, so it puts them on hold: it keeps them for a week after
// the operator has confirmed the marker.
//
// The metadata document holdKey contains the remaining hours. The nodes count them down with their monotonic clocks,
// so a wrong time of day cannot shorten the hold, and a restart prolongs it by at most an hour.
const (
	holdKey   = "cluster/tier-hold"
	holdHours = 7 * 24
)

// holdState times the current hour of a hold.
type holdState struct {
	revision core.Revision // of the document holdKey
	since    core.Time
}

// onHold reports whether unknown objects must be kept.
func (s *Service) onHold() bool {
	_, found := s.node.Get(holdKey)
	return found
}

// startHold starts a hold, or restarts the current one.
func (k *keeper) startHold(done func(error)) {
	hours := strconv.Itoa(holdHours)
	doc, found := k.node.Get(holdKey)
	if string(doc.Value) == hours {
		done(nil)
		return
	}
	if !found {
		doc.Revision = core.NoRevision
	}
	k.node.Put([]core.Change{{Key: holdKey, Value: []byte(hours), Expect: doc.Revision}}, func(_ core.Revision, err error) {
		if !found && core.KindOf(err) == core.Conflict { // another node was faster
			err = nil
		}
		k.after(0, func() { done(err) })
	})
}

// countDownHold subtracts an hour once this node has used the bucket for that long, unless another node was faster.
func (k *keeper) countDownHold() {
	doc, found := k.node.Get(holdKey)
	if !found || !k.bucket.ready() || doc.Revision != k.hold.revision {
		k.hold = holdState{doc.Revision, k.now()}
		return
	}
	if k.now()-k.hold.since < core.Hour {
		return
	}
	k.hold.since = k.now()
	hours, _ := strconv.Atoi(string(doc.Value)) // only this file writes the document
	hours--
	change := core.Change{Key: holdKey, Expect: doc.Revision}
	if hours > 0 {
		change.Value = []byte(strconv.Itoa(hours))
	}
	k.node.Put([]core.Change{change}, func(_ core.Revision, err error) { // a failure only prolongs the hold
		if err == nil {
			k.opt.Log.Warn("unknown objects in the bucket will be deleted; copy any that you need",
				"url", k.opt.Store.String(), "remaining_hours", hours)
		}
	})
}
