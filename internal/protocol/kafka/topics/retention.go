package topics

import (
	"trine/internal/core"
	"trine/internal/service/tier"
)

// The disk deletes old segments by itself, but only those that a checkpoint covers and whose age has closed them. The
// check in this file depends on neither, so that an operator who lowers retention.ms to purge a topic finds it empty after
// log.retention.check.interval.ms, as in Kafka.

func (m *Manager) scheduleRetention() { m.node.After(m.cfg.RetentionInterval, m.CheckRetention) }

// CheckRetention empties the partitions that this node leads and whose records have all expired. It returns before that
// is done, and schedules the next check afterward.
func (m *Manager) CheckRetention() {
	var led []*core.Stream
	for _, s := range m.node.Core.Streams().List(StreamPrefix) {
		if s.Leader == m.node.Core.Self().Node && s.Keep.MsMax > 0 && s.Role == core.RoleOwn {
			led = append(led, s)
		}
	}
	m.emptyExpired(led)
}

// emptyExpired checks one partition after another, so that many cause no burst of reads.
func (m *Manager) emptyExpired(led []*core.Stream) {
	if len(led) == 0 {
		m.scheduleRetention()
		return
	}
	s := led[0]
	done := func() { m.emptyExpired(led[1:]) }
	find := func(kind core.FindKind, at core.Stamp, then func(offset core.Offset, exists bool)) {
		q := core.Find{Stream: s.ID, Kind: kind, Stamp: at, Here: true}
		tier.Local(m.node.Core.Log()).Find(q, func(found core.Found, err error) {
			if err != nil {
				done()
				return
			}
			then(found.Offset, found.Offset >= 0 || found.Remote != nil) // the manifest has the objects' timestamps
		})
	}
	find(core.FindEnd, 0, func(end core.Offset, _ bool) {
		keep := s.Retention()
		cutoff := keep.Cutoff(m.node.Now())
		if cutoff <= 0 {
			done()
			return
		}
		find(core.FindStamp, cutoff, func(_ core.Offset, young bool) {
			if young {
				done()
				return
			}
			find(core.FindStamp, 0, func(_ core.Offset, dated bool) {
				if !dated { // it is empty, or the age of its records is unknown
					done()
					return
				}
				m.node.Core.Log().Trim(core.Trim{Stream: s.ID, Before: end, Here: true},
					func(core.Offset, error) { done() })
			})
		})
	})
}
