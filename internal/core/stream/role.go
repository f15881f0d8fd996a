package stream

import (
	"trine/internal/core"
	"trine/internal/core/wire"
)

// RoleEntry is the content of a core.EntryRole. It changes the role, or repeats it with another SourceEpoch.
type RoleEntry struct {
	Role        core.Role
	Revision    core.Revision
	SourceEpoch core.Epoch // of the batches that follow

	Takeover bool
	EpochMin core.Epoch
	Skip     core.Offset
}

func (r *RoleEntry) fields(c *wire.Coder) {
	wire.Uint(c, 1, &r.Role)
	wire.Int(c, 2, &r.Revision)
	wire.Int(c, 3, &r.SourceEpoch)
	c.Flag(4, &r.Takeover)
	wire.Int(c, 5, &r.EpochMin)
	wire.Int(c, 6, &r.Skip)
}

// Entry returns the entry to propose.
func (r RoleEntry) Entry() core.Entry {
	return core.Entry{Kind: core.EntryRole, Data: wire.Append(nil, r.fields)}
}

// Roles is what a stream's log says about its role. The zero value is that of a log without a core.EntryRole.
type Roles struct {
	Role     core.Role
	Revision core.Revision

	SourceEpoch     core.Epoch // of the last batch
	NextSourceEpoch core.Epoch // of the next batch, unless another entry precedes it

	Takeover Takeover // the last one
}

// Takeover is the place of a takeover in the log.
type Takeover struct {
	Index       core.Index // 0: there was none
	At          core.Offset
	SkipTo      core.Offset // the first offset that clients write to
	SourceEpoch core.Epoch
	EpochMin    core.Epoch
}

func (r *Roles) fields(c *wire.Coder) {
	wire.Uint(c, 1, &r.Role)
	wire.Int(c, 2, &r.Revision)
	wire.Int(c, 3, &r.SourceEpoch)
	wire.Int(c, 4, &r.NextSourceEpoch)
	wire.Int(c, 5, &r.Takeover.Index)
	wire.Int(c, 6, &r.Takeover.At)
	wire.Int(c, 7, &r.Takeover.SkipTo)
	wire.Int(c, 8, &r.Takeover.SourceEpoch)
	wire.Int(c, 9, &r.Takeover.EpochMin)
}

// Append takes in the next entry.
func (r *Roles) Append(e *core.Entry) {
	switch e.Kind {
	case core.EntryBatch:
		r.SourceEpoch = r.NextSourceEpoch
	case core.EntryRole:
		r.change(e)
	}
}

func (r *Roles) change(e *core.Entry) {
	var next RoleEntry
	if wire.Decode(e.Data, next.fields) != nil {
		return // not written by this package; every replica ignores it
	}
	if next.Takeover {
		r.Takeover = Takeover{Index: e.Index, At: e.Base, SkipTo: e.Base + next.Skip, SourceEpoch: r.SourceEpoch,
			EpochMin: next.EpochMin}
	}
	if next.Revision != r.Revision {
		r.SourceEpoch = 0
	}
	r.Role, r.Revision, r.NextSourceEpoch = next.Role, next.Revision, next.SourceEpoch
}

// Current returns the role that the log has recorded last, or else the one with which s was created.
func (r *Roles) Current(s *core.Stream) (core.Role, core.Revision) {
	if r.Revision == 0 {
		return s.InitialRole, s.Created
	}
	return r.Role, r.Revision
}

// Describe sets the fields of p that concern the role of s.
func (r *Roles) Describe(s *core.Stream, p *core.Progress) {
	p.Role, p.RoleRevision = r.Current(s)
	p.SourceEpoch, p.TakenOverAt = r.SourceEpoch, -1
	if r.Takeover.Index != 0 {
		p.TakenOverAt, p.TakenOverEpoch = r.Takeover.At, r.Takeover.SourceEpoch
	}
}

// Gap returns the offsets that the last takeover left unused.
func (m *Memory) Gap() core.OffsetGap {
	if m.roles == nil || m.roles.Takeover.SkipTo == m.roles.Takeover.At {
		return core.OffsetGap{}
	}
	return core.OffsetGap{From: m.roles.Takeover.At, To: m.roles.Takeover.SkipTo}
}

// Roles returns what the entries so far say about the stream's role.
func (m *Memory) Roles() Roles {
	if m.roles == nil {
		return Roles{}
	}
	return *m.roles
}
