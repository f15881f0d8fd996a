package health

import (
	"context"
	"net/url"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/service/monitor"
)

// DescribePartitions asks all nodes about their replicas of one queue or topic. parts must not be empty.
// The result does not include the partitions' sizes.
func (c *Checker) DescribePartitions(ctx context.Context, protocol interop.Protocol, parts []*core.Stream) []monitor.Partition {
	asked := url.Values{"name": {parts[0].Name}}
	if len(parts) > 1 {
		owner, rest, _ := strings.Cut(parts[0].Name, "/")
		topic, _, _ := strings.Cut(rest, "/")
		asked = url.Values{"prefix": {owner + "/" + topic + "/"}}
	}
	said := c.gather(ctx, asked, parts)
	streams := c.describe(parts, c.heard(said), said)
	all := make([]monitor.Partition, len(streams))
	for i := range streams {
		st := &streams[i]
		p := monitor.Partition{Partition: i, Stream: st.Name, Leader: st.Leader, Copies: copiesOf(st)}
		if protocol == "rocketmq" {
			_, p.Name, _ = strings.Cut(st.Display, "/")
		}
		for _, r := range said.by[st.ID] {
			if r.Local != nil && (p.End == nil || r.Local.Committed > *p.End) {
				p.First, p.End = &r.Local.Start, &r.Local.Committed
			}
		}
		all[i] = p
	}
	return all
}

// copiesOf returns the state of each replica of a stream.
func copiesOf(st *Stream) []monitor.Copy {
	most := core.Offset(-1)
	for i := range st.Members {
		if c := st.Members[i].Committed; c != nil {
			most = max(most, *c)
		}
	}
	all := make([]monitor.Copy, len(st.Members))
	for i := range st.Members {
		m := &st.Members[i]
		c := monitor.Copy{Node: m.Node, Leads: m.Node == st.Leader, State: "in_sync", Damage: m.Damage, Partial: m.Partial}
		if !m.Alive {
			c.State = "dead"
		} else if m.late() {
			c.State = "behind"
		}
		if m.Alive && m.Committed != nil {
			behind := m.recordsBehind(most)
			c.Behind, c.BehindMs = &behind, &m.BehindMs
		}
		all[i] = c
	}
	return all
}
