package replica

import (
	"slices"

	"trine/internal/core"
)

// Policy.MinZones delays acknowledgements, not commits. A stream with too few zones refuses new
// messages, but it still elects leaders, delivers messages and records what consumers acknowledge.

// fewZones reports whether the in-sync replicas are in fewer zones than the policy requires.
func (c *following) fewZones() bool {
	inSync := func(m core.Member) bool { return m.InSync || m.Disk == c.asg.Leader }
	return core.CountZones(c.asg.Members, c.asg.Zone, inSync) < c.asg.Policy.MinZones
}

// fewZones reports whether the replicas on running nodes are in fewer zones than the policy requires.
func (c *group) fewZones() bool {
	running := func(m core.Member) bool {
		return !c.isWitness(m.Disk) && (c.cfg.Failed == nil || !c.cfg.Failed(m.Disk))
	}
	return core.CountZones(c.asg.Members, c.asg.Zone, running) < c.asg.Policy.MinZones
}

// zoned returns the last committed index that replicas in the required number of zones have flushed.
func (c *group) zoned() core.Index {
	var buffer [8]peerView
	replicas := buffer[:0]
	if c.node == nil { // a group sleeps only when every member has the whole log
		for _, d := range c.members.Voters {
			replicas = append(replicas, peerView{disk: core.DiskID(d), match: c.committed})
		}
	} else {
		c.eachPeer(func(p peerView) { replicas = append(replicas, p) })
	}
	best := core.Index(0)
	for _, candidate := range replicas {
		index := min(candidate.match, c.committed)
		has := func(m core.Member) bool {
			return !c.isWitness(m.Disk) &&
				slices.ContainsFunc(replicas, func(p peerView) bool { return p.disk == m.Disk && p.match >= index })
		}
		if index > best && core.CountZones(c.asg.Members, c.asg.Zone, has) >= c.asg.Policy.MinZones {
			best = index
		}
	}
	return best
}
