package catalog

import (
	"slices"

	"trine/internal/core"
)

// This file has what is needed only to replay entries from before core.OldestVersion. The nodes of a cluster have
// checkpoints at different indexes, so an entry must always have the effect that it had when it was written. Applying
// it by today's rules could give a stream two leaders. testdata/replay has recorded logs of each cluster version.

// rule is a change in how commands are applied. Its value is the cluster version that introduced it.
type rule int

const (
	ruleMembership         rule = 2  // nodes can be drained, joining nodes start a rebalancing, and checkpoints have numbered fields
	ruleTopicSpread        rule = 5  // a new topic's partitions are spread over the nodes
	ruleZones              rule = 6  // placement considers zones, and followers vary
	ruleLinks              rule = 7  // streams have roles, and the metadata can be read-only
	ruleAutomaticRepair    rule = 10 // a reordering does not pin replicas, and a new cluster has a repair delay
	ruleElectAfterRemoval  rule = 10 // the removal of the last awaited replica is followed by an election
	ruleTruncations        rule = 13 // Stream.Truncations is recorded
	ruleSafeMoves          rule = 14 // a move keeps the original replicas until it ends, and can be canceled
	ruleReplacedDisksCount rule = 14 // replicas on any earlier disk keep a node from becoming a witness
	ruleEligibleLeaders    rule = 15 // eligible replicas are recorded, and followers protect committed entries
	ruleLosses             rule = 15 // losses are recorded
	ruleSafeModeChanges    rule = 16 // a mode change may neither discard kept entries nor weaken acknowledgments
	ruleNeededWitnessStays rule = 16 // a witness cannot be drained while streams depend on its vote
	ruleConditions         rule = 17 // a change can have a condition
	ruleGrowthDuringMove   rule = 17 // a higher replication factor extends a move in progress
	rulePlannedReplicas    rule = 18 // only the planner adds replicas to existing streams
	ruleSecondReplica      rule = 18 // an outage cannot make a new Raft group begin with one replica
	ruleStableStreamID     rule = 18 // a stream keeps its ID when its only replica is removed by force
)

// has reports whether a rule applies. It is false only during the replay of old entries.
func (c *Catalog) has(r rule) bool { return c.version >= int(r) }

// introduced has the cluster version from which a command is valid, unless that is the first one.
var introduced = map[kind]int{
	kindRegisterRun: 2, kindDrain: 2, kindRemove: 2, kindRename: 2, kindArrange: 2,
	kindTimeout:     6,
	kindLinkedPut:   7,
	kindRepairDelay: 10,
	kindSuspend:     13,
	kindPartial:     14,
	kindReportLogs:  15, kindUpdateInSync: 15, kindLosses: 15,
}

// tooEarly is the result of a command that requires a later cluster version.
func tooEarly(name string, version int) Result {
	return refused(core.Invalid, name, "%s", core.NeedsVersion("", version).Detail)
}

// beginRules converts the state for the rules that a raise from the previous version has introduced.
func (c *Catalog) beginRules(previous int, newCluster bool) {
	begins := func(r rule) bool { return previous < int(r) && c.has(r) }
	if begins(ruleZones) {
		c.uneven = true // existing streams get the new placement
	}
	if begins(ruleAutomaticRepair) && newCluster {
		c.setRepairDelay(core.RepairDelayDefault)
	}
	if begins(ruleEligibleLeaders) {
		c.elections().beginProtection()
	}
}

func (mb membership) applyRegister(r *reader) Result {
	p := r.peer()
	reg := Registration{Rack: r.Text(), Addresses: r.addresses(), Clean: r.bool(),
		SameBoot: r.bool(), Damaged: r.streams()}
	if r.bad() {
		return r.invalid()
	}
	return mb.begins(p, &reg)
}

func (el elections) applyInSync(r *reader) Result {
	cs := make([]InSyncChange, r.Count(5))
	for i := range cs {
		cs[i] = InSyncChange{Stream: core.StreamID(r.Uint()), Gen: core.Generation(r.uint32()),
			Epoch: core.Epoch(r.int32()), Disk: core.DiskID(r.Uint()), Add: r.bool()}
	}
	if r.bad() {
		return r.invalid()
	}
	return el.changeInSync(cs)
}

func (el elections) applyReport(r *reader) Result {
	by := r.peer()
	ends := make([]LogEnd, r.Count(3))
	for i := range ends {
		ends[i] = LogEnd{Stream: core.StreamID(r.Uint()), Epoch: core.Epoch(r.int32()),
			Index: core.Index(r.Int())}
	}
	if r.bad() {
		return r.invalid()
	}
	return el.report(by, ends)
}

// electLongestLog replaces compareLogs before ruleEligibleLeaders.
func (el elections) electLongestLog(st *stream) {
	for _, m := range st.Members {
		if el.asks(st, m.Disk) || !el.standing(m.Disk) && st.needs(m) {
			return
		}
	}
	if len(st.told) == 0 {
		return
	}
	best := st.told[0]
	for _, t := range st.told[1:] {
		if el.longer(st, t, best) {
			best = t
		}
	}
	el.crown(st, best.disk, Loss{Epoch: best.epoch, Index: best.index, Cause: core.LossAllReplicas})
}

// needs reports whether a stream in doubt waits even for a copy that is away: for those
// that may have acknowledged what no other has.
func (st *stream) needs(m core.Member) bool {
	switch {
	case st.Policy.Election == core.ElectAny:
		return false
	case st.Policy.Commit == core.CommitLeader:
		return slices.Contains(st.doubt, m.Disk)
	}
	return m.InSync
}

// longer compares two reports; among equals a copy in sync comes first, then the
// members' order.
func (el elections) longer(st *stream, a, b told) bool {
	switch {
	case a.epoch != b.epoch:
		return a.epoch > b.epoch
	case a.index != b.index:
		return a.index > b.index
	case st.inSync(a.disk) != st.inSync(b.disk):
		return st.inSync(a.disk)
	}
	return st.member(a.disk) < st.member(b.disk)
}

// beginProtection must be called when the cluster reaches ruleEligibleLeaders. Any earlier election may have been
// allowed to lose entries, including one that is still pending.
func (el elections) beginProtection() {
	for _, id := range el.ids.list() {
		st := el.streams[id]
		el.indexWaiting(st) // earlier versions keep the reports of an abandoned comparison
		switch {
		case st.Policy.Raft():
		case st.Leader == 0:
			el.allowTruncation(st, st.nextEpoch())
		case st.Epoch > 1:
			el.allowTruncation(st, st.Epoch)
		}
	}
}

// growStream adds replicas to a stream, and returns their number. It adds none while the stream has no leader
// to copy from. From rulePlannedReplicas, the planner does this instead.
func (pl placement) growStream(st *stream) int {
	added := 0
	if st.Leader == 0 && !st.Policy.Raft() || pl.has(rulePlannedReplicas) {
		return 0
	}
	ms := slices.Clone(st.Members)
	for pl.lacksReplica(st.Policy, st.At, ms) {
		n := pl.pick(ms)
		if n == nil {
			break
		}
		ms = append(ms, core.Member{Node: n.Node, Disk: n.Disk})
		added++
	}
	if added > 0 {
		pl.place(st, ms)
	}
	return added
}

// growShortStreams adds up to left replicas to the streams that have too few.
func (pl placement) growShortStreams(left int) {
	for _, id := range pl.short.list() {
		st := pl.streams[id]
		if st.to != nil || st.Changing {
			continue
		}
		if left <= 0 {
			pl.unfinished = true
			return
		}
		left -= pl.growStream(st)
	}
}
