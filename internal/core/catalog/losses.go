package catalog

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// lossRecords collects and stores the losses of acknowledged messages.
type lossRecords struct{ *Catalog }

func (c *Catalog) lossRecords() lossRecords { return lossRecords{c} }

// The command that causes a loss also records it, so no failure can separate the two, and a replay adds nothing.

const (
	incidentsMax    = 16 // of certain losses, and as many of possible ones
	lossExamplesMax = 50
)

// lossState is what a stream remembers in order to record each loss once.
type lossState struct {
	unconfirmed core.Epoch  // the first epoch after a possible loss that no truncation has confirmed, or 0
	truncated   core.Epoch  // of the last entry whose truncation was recorded
	corruptEnd  core.Offset // the end of the log when its corruption was recorded
	asyncLeader core.DiskID // the last leader, if it has acknowledged messages without waiting for its followers
}

// noteLoss adds a loss to the current command.
func (lr lossRecords) noteLoss(st *stream, d core.DiskID, cause core.LossCause) {
	lr.changed.losses = append(lr.changed.losses, Loss{Stream: st.ID, Disk: d, Cause: cause})
}

// noteFailover must be called when a replica is elected.
func (el elections) noteFailover(st *stream, leader core.DiskID) {
	if previous := st.loss.asyncLeader; previous != 0 && previous != leader {
		st.loss.asyncLeader = 0
		el.lossRecords().noteLoss(st, leader, core.LossAsyncFailover)
	}
}

// markDamaged marks the losses that a registration has noted for single replicas that are corrupt. Every registration
// lists these again, so their corruption is recorded from a LossReport instead.
func markDamaged(losses []Loss, damaged []core.StreamID) {
	damaged = slices.Sorted(slices.Values(damaged))
	for i := range losses {
		if l := &losses[i]; l.Cause == core.LossOnlyReplica {
			_, l.damaged = slices.BinarySearch(damaged, l.Stream)
		}
	}
}

// LossHistory returns the recorded losses.
func (c *Catalog) LossHistory() core.LossHistory {
	d, _ := c.Document(core.LossHistoryKey)
	return core.DecodeLossHistory(d.Value)
}

// recordLosses stores the losses of one command.
func (lr lossRecords) recordLosses(losses []Loss) {
	if len(losses) == 0 || !lr.has(ruleLosses) {
		return
	}
	history := lr.LossHistory()
	before := history.Total
	lr.eachLoss(losses, func(st *stream, l *Loss) {
		addLoss(&history, st, l.Cause, lr.disks[l.Disk])
		lr.edit(st).Losses.Add(l.Cause)
		switch {
		case l.Cause.Certain():
			st.loss.unconfirmed = 0
		case st.Leader == 0 && !st.Policy.Raft():
			st.loss.unconfirmed = min(st.Epoch, epochMax-1) + 1
		default:
			st.loss.unconfirmed = st.Epoch
		}
	})
	if history.Total != before {
		lr.putDocument(&core.Change{Key: core.LossHistoryKey, Value: history.Encode()})
	}
}

// eachLoss visits the first loss of each stream. It omits following streams, which a link copies again.
func (lr lossRecords) eachLoss(losses []Loss, visit func(*stream, *Loss)) {
	seen := make(map[core.StreamID]bool, len(losses))
	for i := range losses {
		l := &losses[i]
		if st := lr.streams[l.Stream]; st != nil && st.Role != core.RoleFollowing && !l.damaged && !seen[l.Stream] {
			seen[l.Stream] = true
			visit(st, l)
		}
	}
}

func addLoss(h *core.LossHistory, st *stream, cause core.LossCause, node core.NodeID) {
	h.Total.Add(cause)
	incident := openIncident(h, cause, node)
	incident.Streams++
	if topic := core.TopicOf(&st.Definition); topic != "" {
		for i := range incident.Examples {
			if e := &incident.Examples[i]; inTopic(e.Stream, topic) {
				e.Streams++
				return
			}
		}
	}
	if len(incident.Examples) < lossExamplesMax {
		incident.Examples = append(incident.Examples, core.LossExample{Stream: st.Name, Streams: 1})
	}
}

func inTopic(name, topic string) bool {
	return strings.HasPrefix(name, topic) && core.TopicOf(&core.Definition{Name: name}) == topic
}

// openIncident returns the incident with a cause and node that has not been announced, and adds it if necessary.
// Possible losses never displace certain ones.
func openIncident(h *core.LossHistory, cause core.LossCause, node core.NodeID) *core.LossIncident {
	oldest, similar := 0, 0
	for i := len(h.Incidents) - 1; i >= 0; i-- {
		incident := &h.Incidents[i]
		if incident.At == 0 && incident.Cause == cause && incident.Node == node {
			return incident
		}
		if incident.Cause.Certain() == cause.Certain() {
			oldest, similar = i, similar+1
		}
	}
	if similar >= incidentsMax {
		h.Incidents = slices.Delete(h.Incidents, oldest, oldest+1)
	}
	h.Incidents = append(h.Incidents, core.LossIncident{Cause: cause, Node: node})
	return &h.Incidents[len(h.Incidents)-1]
}

// streamLosses is what a checkpoint has about the losses of a stream.
type streamLosses struct {
	id     core.StreamID
	counts core.LossCounts
	lossState
}

func (s *streamLosses) fields(w *wire.Coder) {
	wire.Uint(w, 1, &s.id)
	wire.Int(w, 2, &s.counts.Certain)
	wire.Int(w, 3, &s.counts.Possible)
	wire.Int(w, 4, &s.unconfirmed)
	wire.Int(w, 5, &s.corruptEnd)
	wire.Name(w, 6, &s.asyncLeader)
	wire.Int(w, 7, &s.truncated)
}

func (cp checkpoint) lossFields(w *wire.Coder, n wire.Number, streams []*stream) {
	var all []streamLosses
	for _, st := range streams {
		if st.Losses != (core.LossCounts{}) || st.loss != (lossState{}) {
			all = append(all, streamLosses{st.ID, st.Losses, st.loss})
		}
	}
	wire.List(w, n, &all, (*streamLosses).fields)
	if !w.Reading() {
		return
	}
	for _, l := range all {
		st := cp.streams[l.id]
		if st == nil {
			w.Fail(fmt.Errorf("losses of the unknown stream %d", l.id))
			return
		}
		st.Losses, st.loss = l.counts, l.lossState
	}
}
