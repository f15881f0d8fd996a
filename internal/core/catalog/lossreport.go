package catalog

import (
	"trine/internal/core"
	"trine/internal/core/wire"
)

// LossReport contains what the catalog cannot know about losses by itself. Repeating a report has no effect.
type LossReport struct {
	Disk     core.DiskID
	Evidence []LossEvidence
	Announce core.Stamp // if not 0, the time for the incidents that have none
}

// LossEvidence is an observation of one replica. Its cause is one of these:
//
//	LossTruncation     it has discarded records, the last of which had Epoch
//	LossCorruption     it is the only replica, is corrupt, and has the offsets from Start to End
//	LossAsyncFailover  it leads in Epoch and acknowledges alone, so a later failover can lose messages
type LossEvidence struct {
	Stream     core.StreamID
	Cause      core.LossCause
	Epoch      core.Epoch
	Start, End core.Offset

	// Acknowledged is set if the replica itself has acknowledged the discarded records. Committed records only confirm a
	// possible loss, because an asynchronous leader commits without acknowledging during a leadership transfer.
	Acknowledged bool
}

func (r *LossReport) fields(w *wire.Coder) {
	wire.Name(w, 1, &r.Disk)
	wire.List(w, 2, &r.Evidence, func(e *LossEvidence, w *wire.Coder) {
		wire.Uint(w, 1, &e.Stream)
		wire.Uint(w, 2, &e.Cause)
		wire.Int(w, 3, &e.Epoch)
		wire.Int(w, 4, &e.Start)
		wire.Int(w, 5, &e.End)
		w.Flag(6, &e.Acknowledged)
	})
	wire.Int(w, 3, &r.Announce)
}

// ReportLosses returns the command for a report.
func ReportLosses(r LossReport) []byte { return later(kindLosses, r.fields) }

func (lr lossRecords) applyLossReport(in *reader) Result {
	var r LossReport
	if !in.fields(r.fields) {
		return in.invalid()
	}
	for _, e := range r.Evidence {
		switch st := lr.streams[e.Stream]; {
		case st == nil || st.ID == core.CatalogStream:
		case e.Cause == core.LossTruncation && e.Epoch > st.loss.truncated && (e.Acknowledged || e.Epoch < st.loss.unconfirmed):
			st.loss.truncated = e.Epoch
			lr.noteLoss(st, r.Disk, e.Cause)
		case e.Cause == core.LossCorruption && e.Start >= st.loss.corruptEnd:
			st.loss.corruptEnd = max(e.End, e.Start+1)
			lr.noteLoss(st, r.Disk, e.Cause)
		case e.Cause == core.LossAsyncFailover && e.Epoch == st.Epoch && st.lead == r.Disk:
			st.loss.asyncLeader = r.Disk
		}
	}
	if r.Announce != 0 {
		lr.announceLosses(r.Announce)
	}
	return Result{}
}

func (lr lossRecords) announceLosses(now core.Stamp) {
	history, before := lr.LossHistory(), len(lr.changed.announced)
	for i := range history.Incidents {
		if incident := &history.Incidents[i]; incident.At == 0 {
			incident.At = now
			lr.changed.announced = append(lr.changed.announced, *incident)
		}
	}
	if len(lr.changed.announced) > before {
		lr.putDocument(&core.Change{Key: core.LossHistoryKey, Value: history.Encode()})
	}
}
