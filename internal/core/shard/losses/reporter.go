package losses

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/metadata"
)

const (
	announceDelay = 500 * core.Millisecond // lets the commands that follow one failure form one incident
	evidenceMax   = 1024                   // in one command
	namesLogged   = 10
)

// Replica is the reporter's state for one replica.
type Replica struct {
	*local.Replica
	truncated       core.Epoch // of the last discarded entry, until Collect takes it
	asyncEpoch      core.Epoch // the last one in which it was reported to acknowledge alone
	acknowledged    bool       // this process has acknowledged that entry
	corruptReported bool
}

// Truncating must be called before the entries from cut on are discarded.
func (r *Replica) Truncating(cut core.Index) {
	switch tail := r.Log.Tail(); {
	case cut <= r.AckedAlone && r.AckedAloneEpoch >= r.AppliedEpoch:
		r.truncated, r.acknowledged = r.AckedAloneEpoch, true
	case cut <= r.Applied && tail.After(cut-1) < r.Next:
		r.truncated, r.acknowledged = r.AppliedEpoch, false
	}
}

// Reporter submits evidence of losses to the metadata, and logs incidents. It runs in control steps.
type Reporter struct {
	env.Env
	evidence   []catalog.LossEvidence // not committed yet
	announceAt core.Time              // 0 if all incidents are announced
	proposing  bool
}

// Collect takes the new evidence of a replica. It must be called for each of its ticks.
func (p *Reporter) Collect(r *Replica) {
	if r.Def == nil || r.Witness || !p.Meta.Member {
		return
	}
	if r.truncated != 0 {
		p.evidence = append(p.evidence, catalog.LossEvidence{Stream: r.ID, Cause: core.LossTruncation, Epoch: r.truncated,
			Acknowledged: r.acknowledged})
		r.truncated = 0
	}
	if r.SkipsDamage() && !r.corruptReported {
		p.evidence = append(p.evidence, catalog.LossEvidence{Stream: r.ID, Cause: core.LossCorruption, Start: r.Start, End: r.Log.Tail().Next()})
	}
	r.corruptReported = r.SkipsDamage()
	if r.Leads && r.AckedAloneEpoch == r.Epoch && r.asyncEpoch != r.Epoch && !r.Raft && len(r.Def.Members) > 1 {
		p.evidence = append(p.evidence, catalog.LossEvidence{Stream: r.ID, Cause: core.LossAsyncFailover, Epoch: r.Epoch})
		r.asyncEpoch = r.Epoch
	}
}

// Tick submits the collected evidence, and announces incidents. It must be called for each heartbeat.
func (p *Reporter) Tick() {
	if p.proposing || !p.Meta.Member {
		return
	}
	count := min(len(p.evidence), evidenceMax)
	report := catalog.LossReport{Disk: p.Self.Disk, Evidence: p.evidence[:count]}
	if p.Meta.Replica.Leads && p.announceAt != 0 && p.Loop.Now.Mono >= p.announceAt {
		report.Announce = max(p.Loop.Now.Wall, 1)
	} else if count == 0 {
		return
	}
	p.proposing = true
	p.Proposer.Propose(catalog.ReportLosses(report), metadata.Outcome("report losses", func(err error) {
		p.proposing = false
		if err == nil {
			p.evidence = p.evidence[count:]
		}
	}))
}

// MetadataChanged must be called after each change of the metadata, once Meta.Member is up to date.
func (p *Reporter) MetadataChanged(ch *catalog.Changes) {
	if slices.ContainsFunc(ch.Documents, func(d core.Document) bool { return d.Key == core.LossHistoryKey }) {
		pending := slices.ContainsFunc(p.Meta.Catalog.LossHistory().Incidents, func(i core.LossIncident) bool { return i.At == 0 })
		if !pending {
			p.announceAt = 0
		} else if p.announceAt == 0 {
			p.announceAt = p.Loop.Now.Mono + announceDelay
		}
	}
	if !p.Meta.Member {
		return
	}
	for i := range ch.Announced {
		p.log(&ch.Announced[i])
	}
}

func (p *Reporter) log(incident *core.LossIncident) {
	var names []string
	for _, e := range incident.Examples[:min(len(incident.Examples), namesLogged)] {
		names = append(names, e.Stream)
	}
	details := []any{"cause", incident.Cause.Name(), "node", incident.Node, "streams", incident.Streams, "examples", names,
		"why", incident.Cause.String()}
	if incident.Cause.Certain() {
		p.Loop.Error("acknowledged messages were lost", details...)
	} else {
		p.Loop.Warn("new leader may be missing acknowledged messages", details...)
	}
}
