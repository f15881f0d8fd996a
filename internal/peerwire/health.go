package peerwire

import (
	"trine/internal/core"
	"trine/internal/core/wire"
)

// beatFields walks over the added fields of a heartbeat.
func beatFields(b *core.Beat, c *wire.Coder) {
	h := &b.Health
	c.Flag(1, &h.Reported)
	wire.Int(c, 2, &h.Stats.Pending)
	wire.Int(c, 3, &h.Stats.Latency)
	wire.Int(c, 4, &h.Stats.Idle)
	wire.Int(c, 5, &h.Stats.Free)
	c.Flag(6, &h.Stats.Full)
	wire.Uint(c, 7, &h.Disk)
	wire.Int(c, 8, &h.DiskSince)
	wire.List(c, 9, &h.Unheard, nodeField)
	wire.List(c, 10, &h.Unreachable, nodeField)
	c.Flag(11, &h.Isolated)
	c.Flag(12, &h.Demoted)
	wire.Int(c, 13, &h.Penalty)
	wire.Int(c, 14, &h.ProbationEnds)
	wire.Int(c, 15, &h.Moved)
	c.Flag(16, &b.OffersRelay)
	c.Flag(17, &b.WantsRelay)
	wire.List(c, 18, &h.OneWay, nodeField)
	c.Flag(19, &h.LoneMetadata)
	c.Flag(20, &h.Reconnecting)
	wire.Uints(c, 21, &b.Written)
	c.Flag(22, &b.WantsProbe)
	wire.List(c, 23, &h.Overdue, nodeField)
	wire.List(c, 24, &h.LargePacketsLost, nodeField)
	wire.List(c, 25, &b.Others, func(a *core.AppliedIndex, c *wire.Coder) {
		wire.Int(c, 1, &a.Node)
		wire.Int(c, 2, &a.Index)
	})
	wire.Int(c, 26, &h.Delay)
	wire.Int(c, 27, &h.Stats.Completed.Written)
	wire.Int(c, 28, &h.Stats.Completed.Read)
	wire.Int(c, 29, &h.Stats.Completed.Operations)
	clock := &b.Clock
	c.Flag(30, &clock.Reported)
	c.Flag(31, &clock.Established)
	wire.Int(c, 32, &clock.Offset)
	wire.Int(c, 33, &clock.Floor)
	wire.Int(c, 34, &clock.Downtime.From)
	wire.Int(c, 35, &clock.Downtime.To)
	wire.List(c, 36, &clock.Skipped, func(i *core.Interval, c *wire.Coder) {
		wire.Int(c, 1, &i.From)
		wire.Int(c, 2, &i.To)
	})
	c.Flag(40, &h.StateFull)
	wire.List(c, 41, &h.LargeStates, func(id *core.StreamID, c *wire.Coder) { wire.Uint(c, 1, id) })
	wire.Int(c, 42, &b.Echo)
	wire.Int(c, 43, &h.Stats.Queued)
	wire.Int(c, 44, &h.Stats.Unloaded)
	paceFields(&h.Pace, c)
}

// paceFields continues beatFields.
func paceFields(p *core.Pace, c *wire.Coder) {
	wire.Int(c, 45, &p.Time)
	wire.Int(c, 46, &p.Local)
	wire.List(c, 47, &p.Links, func(l *core.LinkPace, c *wire.Coder) {
		wire.Int(c, 1, &l.Node)
		wire.Int(c, 2, &l.Time)
		c.Flag(3, &l.Main)
		c.Flag(4, &l.Lossy)
	})
	wire.Uint(c, 48, &p.Bottleneck)
	c.Flag(49, &p.Slow)
	wire.Int(c, 50, &p.Since)
	wire.Int(c, 51, &p.Peak[core.WorkDiskBytes])
	wire.Int(c, 52, &p.Peak[core.WorkDiskOperations])
	wire.Int(c, 53, &p.Peak[core.WorkNetworkBytes])
	wire.Int(c, 54, &p.Peak[core.WorkLinkBytes])
	wire.Int(c, 55, &p.Peak[core.WorkCPU])
}

func nodeField(n *core.NodeID, c *wire.Coder) { wire.Int(c, 1, n) }
