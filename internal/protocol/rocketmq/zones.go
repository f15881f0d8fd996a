package rocketmq

import (
	"trine/internal/core"
	"trine/internal/front"
)

// The intervals at which a node checks the zones of its broker groups.
const (
	repairIdle = 5 * core.Second
	repairBusy = core.Second / 2 // while replicas move
)

// repairZones spreads the queues of the groups that this node leads over zones. The metadata leader
// cannot, because a group specifies all nodes of its queues.
func (f *Front) repairZones(core.Now) {
	next := repairIdle
	if cluster := f.core.Cluster(); cluster.Version() >= core.ZonesVersion && core.LayoutOf(cluster.Nodes()).Zones() > 1 {
		for _, g := range f.view.Groups() {
			if !f.own.Speaks(g) {
				continue
			}
			if len(f.view.ZoneRepairs(g)) == 0 {
				continue
			}
			next = repairBusy
			front.Update(cluster, func(tx *front.Tx) error {
				tx.Apply(f.view.ZoneRepairs(f.view.ReadGroup(tx, g.Name))...)
				return nil
			}, func(_ core.Revision, err error) {
				if err != nil {
					f.o.Log.Warn("failed to spread a broker group over zones; retrying", "group", g.Name, "err", err)
				}
			})
		}
	}
	f.after(next, f.repairZones)
}
