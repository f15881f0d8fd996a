package shard

import (
	"trine/internal/core"
	"trine/internal/core/replica"
)

// spy takes the place of a replica's state machine. It records commands instead of executing them, and reports the
// status and progress that a test sets.
type spy struct {
	replica.Copy
	status   replica.Status
	progress []replica.Progress

	steps, confirms, reconnects, yields int
	onCampaign                          func()
}

func spyOn(c *copyOf, now core.Time) *spy {
	s := &spy{Copy: c.rep, status: c.rep.Status(), progress: c.rep.Progress(now)}
	c.rep = s
	return s
}

func (s *spy) Status() replica.Status                { return s.status }
func (s *spy) Progress(core.Time) []replica.Progress { return s.progress }
func (s *spy) Step(core.Time, *core.Replicate)       { s.steps++ }
func (s *spy) Confirm(core.Time, uint64)             { s.confirms++ }
func (s *spy) Reconnected(core.Time, core.DiskID)    { s.reconnects++ }
func (s *spy) Yield(core.Time, core.DiskID)          { s.yields++ }
func (s *spy) Campaign(core.Time)                    { s.onCampaign() }

// stubReplica returns a replica without a state machine, for decisions that depend only on the stream's definition.
// All members are in sync.
func stubReplica(p core.Policy, nodes ...core.NodeID) *copyOf {
	c := &copyOf{def: &core.Stream{Definition: core.Definition{Policy: p}}, raft: p.Raft()}
	for _, n := range nodes {
		c.def.Members = append(c.def.Members, core.Member{Node: n, Disk: diskID(n), InSync: true})
	}
	return c
}
