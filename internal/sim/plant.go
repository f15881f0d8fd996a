package sim

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard"
)

// Plant is a bug that a run plants on purpose, at the seams between a shard and its
// disk and network: a simulator that does not catch it is broken. The nil Plant is none.
type Plant struct {
	Name  string
	Times int // how often it lied

	sent core.Entry // the last that was sent to another copy
}

// The planted bugs.
const (
	EarlyAck        = "acknowledge before flush"
	LostVote        = "vote not persisted"
	CommitOff       = "committed index off by one"
	LostDedupe      = "lost dedupe window"
	LostSettlement  = "settlement forgotten"
	LostOffset      = "stored offset forgotten"
	UnfencedLeaders = "two leaders"
	ShorterWins     = "the shorter copy goes on"
	TrustedCopy     = "older copy trusted"
	DeadShownAlive  = "dead nodes shown alive"
	HollowWitness   = "a witness's vote counts as a copy"
	KeptLetGo       = "settled and kept, and let go"
	RemovedEarly    = "node removed before its copies have left"
	HastyHeir       = "drained leader hands over what it has alone"
	HollowCopy      = "copy made for balance lacks records"
	ForgottenEnd    = "copy that goes on alone forgets its end"

	EarlyConfirmation = "change confirmed before every node has it"
)

func (p *Plant) is(name string) bool { return p != nil && p.Name == name }

// emptied takes the records out of entries on their way to node 4.
func (p *Plant) emptied(to *Node, es []core.Entry) []core.Entry {
	if !p.is(HollowCopy) || to.ID != 4 {
		return es
	}
	es = append([]core.Entry(nil), es...)
	for i := range es {
		if es[i].Kind == core.EntryBatch {
			p.Times++
			es[i].Kind, es[i].Data, es[i].Count = core.EntryEmpty, nil, 0
		}
	}
	return es
}

// hasty has a copy of node 1 say that it has all that it was sent.
func (p *Plant) hasty(m *core.Replicate) *core.Replicate {
	if !p.is(HastyHeir) || m.Stream == core.CatalogStream {
		return m
	}
	switch {
	case m.Type == core.RepAppend && len(m.Entries) > 0:
		p.sent = m.Entries[len(m.Entries)-1]
	case m.Type == core.RepAppendAnswer && !m.Reject && m.Index < p.sent.Index:
		p.Times++
		x := *m
		x.Index, x.LogEpoch = p.sent.Index, p.sent.Epoch
		return &x
	}
	return m
}

// write lies about what goes to disk.
func (p *Plant) write(n *Node, wr *core.Write) {
	if p.is(KeptLetGo) && wr.Checkpoint != nil && wr.Reclaim == nil {
		p.Times++
		wr.Reclaim = &core.Reclaim{Below: wr.Checkpoint.Next}
	}
	if p.is(LostVote) && wr.State != nil && wr.State.Vote != 0 {
		p.Times++
		x := *wr.State
		x.Vote = 0
		wr.State = &x
	}
}

// early says that a write is complete before it has begun, and by how much it comes late.
func (p *Plant) early(n *Node, ws []core.Write) core.Time {
	if !p.is(EarlyAck) {
		return 0
	}
	for i := range ws {
		p.Times++
		n.push(shard.Event{Kind: shard.Flushed, ID: ws[i].ID})
	}
	return 20 * core.Millisecond
}

// send lies on the way.
func (p *Plant) send(from, to *Node, m core.Message) core.Message {
	switch m := m.(type) {
	case *core.Filled:
		if p.is(HollowCopy) {
			x := *m
			x.Entries = p.emptied(to, m.Entries)
			return &x
		}
	case *core.Replicate:
		switch {
		case p.is(HastyHeir):
			return p.hasty(m)
		case p.is(HollowCopy) && m.Type == core.RepAppend:
			x := *m
			x.Entries = p.emptied(to, m.Entries)
			return &x
		case p.is(HollowWitness) && from.ID == from.w.witness && m.Stream != core.CatalogStream &&
			m.Type == core.RepHeartbeatAnswer:
			return p.hollow(from, to, m)
		case p.is(CommitOff) && m.Type == core.RepAppend && len(m.Entries) > 0:
			p.Times++
			x := *m
			x.Commit = m.Entries[len(m.Entries)-1].Index
			return &x
		case (p.is(LostSettlement) || p.is(LostOffset)) && to.ID == 3 && len(m.Entries) > 0:
			x := *m
			x.Entries = append([]core.Entry(nil), m.Entries...)
			for i := range x.Entries {
				if k := x.Entries[i].Kind; k == core.EntryQueue && p.is(LostSettlement) || k == core.EntryTracking && p.is(LostOffset) {
					p.Times++
					x.Entries[i].Kind, x.Entries[i].Data = core.EntryEmpty, nil
				}
			}
			return &x
		}
	case *core.Request:
		if x, ok := m.Body.(*core.Propose); ok && p.is(ForgottenEnd) {
			return &core.Request{ID: m.ID, Body: p.shorten(from, x)}
		}
		if e, ok := m.Body.(*core.Enter); ok && p.is(SessionsKept) {
			return &core.Request{ID: m.ID, Body: p.restoreSession(e)}
		}
		if e, ok := m.Body.(*core.Enter); ok && p.is(LostDedupe) {
			p.Times++
			y := *e
			y.Batch = append([]byte(nil), e.Batch...)
			record.SetProducer(y.Batch, -1, -1, -1, false)
			return &core.Request{ID: m.ID, Body: &y}
		}
	}
	return m
}

// hollow has a witness say that it has all that its leader has.
func (p *Plant) hollow(from, to *Node, m *core.Replicate) core.Message {
	for _, d := range to.sh.Digests() {
		if d.Stream == m.Stream && d.Leads {
			p.Times++
			x := *m
			x.Type, x.Index = core.RepAppendAnswer, d.Last
			return &x
		}
	}
	return m
}

// cut answers a leader that is cut off as its followers would if they had everything.
func (p *Plant) cut(l *wire, from *Node, m core.Message) {
	r, ok := m.(*core.Replicate)
	if !ok || !p.is(UnfencedLeaders) || r.Type != core.RepAppend || len(r.Entries) == 0 {
		return
	}
	p.Times++
	last := r.Entries[len(r.Entries)-1]
	a := &core.Replicate{Stream: r.Stream, Gen: r.Gen, Type: core.RepAppendAnswer, From: r.To, To: r.From,
		Epoch: r.Epoch, Index: last.Index, LogEpoch: last.Epoch}
	from.push(shard.Event{Kind: shard.Message, Peer: l.other(from).self, Msg: a})
}
