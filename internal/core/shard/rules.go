package shard

import "trine/internal/core"

// writeRules passes a stream's retention rules to the disk, with an optional cut. A new stream's
// rules go with its first write instead: until then there is nothing to retain.
//
// Until the node is a member, its catalog may be older than the rules on the disk. Rules that
// delete records therefore wait for memberNow.
func (s *Shard) writeRules(c *copyOf, cut core.Index) {
	keep := &c.def.Keep
	c.unwritten = false
	if c.rulesPending = !s.member && (keep.MsMax > 0 || keep.BytesMax > 0 || keep.Compact); c.rulesPending {
		if cut == 0 {
			return
		}
		keep = nil
	}
	s.submit(writeRef{c: c, write: core.Write{Stream: c.id, Road: c.road, Keep: keep, Cut: cut}})
}
