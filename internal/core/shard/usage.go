package shard

import "trine/internal/core"

// usageWait is how long a plan waits for the nodes to report their disk usage.
const usageWait = core.Second

// clusterUsage is the disk usage of all nodes that have answered one request.
type clusterUsage struct {
	nodes    map[core.NodeID]*core.DiskUsage
	complete bool          // all reachable nodes have answered
	revision core.Revision // of the metadata when they were asked
	askedAt  core.Time
}

// diskUsage returns the space of this node's disk, with the size of one stream, or of all if id is 0.
func (s *Shard) diskUsage(id core.StreamID) core.DiskUsage {
	if s.cfg.Usage == nil {
		return core.DiskUsage{Free: -1}
	}
	u := s.cfg.Usage(id)
	u.Free, u.Idle = s.ownHealth().Stats.Free, s.now.Mono-max(s.fetchedAt, s.beganAt)
	return u
}

// surveyUsage returns core.Survey.Usage. It requires a control step.
func (s *Shard) surveyUsage() *core.DiskUsage {
	u := s.diskUsage(0)
	for _, c := range s.list {
		if r, ok := s.rebuildOf(c); ok {
			u.Rebuilds = append(u.Rebuilds, r)
		}
	}
	return &u
}

// rebuildOf returns the progress of a replica that fetches its log from a peer, or that waits to do so.
func (s *Shard) rebuildOf(c *copyOf) (core.Rebuild, bool) {
	r := core.Rebuild{Stream: c.id}
	switch h := c.healing; {
	case c.filling != nil:
		r.Reached = max(c.next, c.filling.transfer.Reached())
	case c.lacksLocalRecords():
		if r.Reached = c.mem.Manifest().Local; h != nil && h.transfer != nil {
			r.Reached = max(r.Reached, h.transfer.Reached())
		}
		if c.backfill != nil {
			r.Lacking = c.backfill.lacking
		}
	case h != nil && h.transfer != nil:
		r.Reached = h.transfer.Reached()
	default:
		return r, false
	}
	return r, true
}

// withUsage calls done in a control step, once the disk usage of the nodes is recent enough for planning, or if no
// plan needs it. Reports block the event loops, so a large cluster requests them less often.
func (s *Shard) withUsage(done func(clusterUsage)) {
	if !s.machine.NeedsUsage(s.planning(clusterUsage{})) {
		s.usage = clusterUsage{}
		done(s.usage)
		return
	}
	if s.usage.complete && s.now.Mono < s.usage.askedAt+planEvery+core.Time(len(s.views))*reviewPause/10 {
		done(s.usage)
		return
	}
	own := s.diskUsage(0)
	u := clusterUsage{nodes: map[core.NodeID]*core.DiskUsage{s.cfg.Self.Node: &own}, complete: true,
		revision: core.Revision(s.agreed.done), askedAt: s.now.Mono}
	left := 1
	answered := func() {
		if left--; left == 0 {
			s.usage = u
			done(u)
		}
	}
	for _, p := range s.order {
		if !s.living(p.node) {
			continue
		}
		left++
		ask := &core.SurveyAsk{Stream: core.CatalogStream, Here: true, Usage: true}
		id := s.request(p.node, ask, told(func(v core.Survey, _ error) {
			u.nodes[p.node], u.complete = v.Usage, u.complete && v.Usage != nil
			answered()
		}, core.Survey{}))
		s.timers.Add(s.now.Mono+usageWait, func() { s.unanswered(id) })
	}
	answered()
}
