package catalog

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/replica"
	"trine/internal/core/wire"
)

// LogDetails is the part of a LogEnd that a comparison keeps in addition to the end of the log.
type LogDetails struct {
	Earlier  []replica.EpochEnd // where the log's earlier epochs end, newest first, down to that of its checkpoint
	Impaired bool               // the replica is corrupt, or has not written its whole log
}

func (d *LogDetails) fields(w *wire.Coder) {
	wire.List(w, 4, &d.Earlier, func(e *replica.EpochEnd, w *wire.Coder) {
		wire.Int(w, 1, &e.Epoch)
		wire.Int(w, 2, &e.Index)
	})
	w.Flag(5, &d.Impaired)
}

type logReport struct {
	by   core.Peer
	ends []LogEnd
}

func (r *logReport) fields(w *wire.Coder) {
	wire.Int(w, 1, &r.by.Node)
	wire.Name(w, 2, &r.by.Disk)
	wire.Name(w, 3, &r.by.Incarnation)
	wire.List(w, 4, &r.ends, func(e *LogEnd, w *wire.Coder) {
		wire.Uint(w, 1, &e.Stream)
		wire.Int(w, 2, &e.Epoch)
		wire.Int(w, 3, &e.Index)
		e.LogDetails.fields(w)
	})
}

// ReportLogs returns the command that reports where the logs on one disk end, for the streams in Catalog.Asked.
func ReportLogs(by core.Peer, ends []LogEnd) []byte {
	return later(kindReportLogs, (&logReport{by, ends}).fields)
}

func (el elections) applyReportLogs(in *reader) Result {
	var r logReport
	if !in.fields(r.fields) {
		return in.invalid()
	}
	return el.report(r.by, r.ends)
}

func compareEnds(a, b told) int {
	return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.index, b.index))
}

// contains reports whether a log has every entry of another one that can be committed.
func (t told) contains(other told) bool {
	end := replica.EpochEnd{Epoch: t.epoch, Index: t.index}
	for _, earlier := range t.Earlier {
		if end.Epoch > other.epoch {
			end = earlier
		}
	}
	// If even the checkpoint has a later epoch, no entry that conflicts with it was committed.
	return end.Epoch > other.epoch || end.Epoch == other.epoch && end.Index >= other.index
}

// hasCommitted reports whether a replica is known to have every committed entry.
func (st *stream) hasCommitted(d core.DiskID) bool {
	return st.Policy.Commit == core.CommitInSync && (st.inSync(d) && !slices.Contains(st.doubt, d) || st.IsEligible(d))
}

// hasCompleteLog reports whether one of the reported logs has every committed entry.
func (st *stream) hasCompleteLog() bool {
	return slices.ContainsFunc(st.told, func(t told) bool { return st.hasCommitted(t.disk) })
}

// bestRunning returns the value of core.Stream.BestLog.
func (c *Catalog) bestRunning(st *stream) core.NodeID {
	if len(st.doubt) == 0 || len(st.told) == 0 || slices.ContainsFunc(st.Members, func(m core.Member) bool { return c.asks(st, m.Disk) }) {
		return 0
	}
	return c.disks[st.equalLogs(st.bestLog(st.hasCompleteLog()))[0]]
}

// compareLogs elects a leader for a stream with doubtful replicas, once no missing report can prevent a loss.
func (el elections) compareLogs(st *stream) {
	lossless := st.hasCompleteLog()
	for _, m := range st.Members {
		home := !st.Elects() && m.Disk == st.lead
		awaited := home || !lossless && st.ReceivedAll(m) && st.Policy.Election != core.ElectAny
		if el.asks(st, m.Disk) || awaited && !el.standing(m.Disk) {
			return
		}
	}
	if len(st.told) == 0 {
		return
	}
	best := st.bestLog(lossless)
	equals := st.equalLogs(best)
	el.enterInSync(st, equals...)
	leader := el.preferredAmong(st, equals)
	if !lossless {
		el.changed.losses = append(el.changed.losses, Loss{Stream: st.ID, Disk: leader, Epoch: best.epoch, Index: best.index,
			Cause: core.LossAllReplicas})
		el.truncatedByElection(st)
	}
	el.resumeUnder(st, leader)
}

// bestLog returns the longest log among the replicas that received every committed entry, or one that extends it. The
// epoch of another replica's last entry proves nothing, because a later leader may have committed older entries instead.
func (st *stream) bestLog(lossless bool) told {
	logs := slices.DeleteFunc(slices.Clone(st.told), func(t told) bool { return lossless && t.Impaired && !st.hasCommitted(t.disk) })
	slices.SortStableFunc(logs, func(a, b told) int { return compareEnds(b, a) })
	i := slices.IndexFunc(logs, func(t told) bool { return st.ReceivedAll(st.Members[st.member(t.disk)]) })
	if i < 0 {
		return logs[0]
	}
	for _, t := range logs[:i] {
		if compareEnds(t, logs[i]) > 0 && t.contains(logs[i]) {
			return t
		}
	}
	return logs[i]
}

// equalLogs returns the intact replicas whose logs end like the best one. If there are none, it returns that replica.
func (st *stream) equalLogs(best told) (disks []core.DiskID) {
	for _, t := range st.told {
		if !t.Impaired && compareEnds(t, best) == 0 {
			disks = append(disks, t.disk)
		}
	}
	if disks == nil {
		return []core.DiskID{best.disk}
	}
	return disks
}

// preferredAmong returns the replica that an ordinary election would choose, if it is one of the given ones.
func (el elections) preferredAmong(st *stream, disks []core.DiskID) core.DiskID {
	if d := el.candidate(st); slices.Contains(disks, d) {
		return d
	}
	return disks[0]
}
