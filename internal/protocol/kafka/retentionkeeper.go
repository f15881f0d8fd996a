package kafka

import (
	"trine/internal/core"
	"trine/internal/service/tier"
)

// The retention keeper empties partitions whose records are all older than retention.ms.
//
// The disk deletes old segments by itself, but only those that a checkpoint covers and whose age
// has closed them. This check does not depend on either, so that an operator who lowers
// retention.ms to purge a topic finds it empty after log.retention.check.interval.ms, as in Kafka.

// retentionEvery is log.retention.check.interval.ms.
const retentionEvery = 300 * core.Second

// scheduleRetention schedules the next check of the partitions that this node leads.
func (f *Front) scheduleRetention() {
	f.cfg.Later(f.cfg.Now().Mono+f.cfg.RetentionEach, f.checkRetention)
}

func (f *Front) checkRetention() {
	var led []*core.Stream
	for _, s := range f.core.Streams().List(streamPrefix) {
		if s.Leader == f.core.Self().Node && s.Keep.MsMax > 0 && s.Role == core.RoleOwn {
			led = append(led, s)
		}
	}
	f.emptyExpired(led)
}

// emptyExpired looks at one partition after another, so that many cost no burst.
func (f *Front) emptyExpired(led []*core.Stream) {
	if len(led) == 0 {
		f.scheduleRetention()
		return
	}
	s := led[0]
	done := func() { f.emptyExpired(led[1:]) }
	find := func(kind core.FindKind, at core.Stamp, then func(offset core.Offset, exists bool)) {
		q := core.Find{Stream: s.ID, Kind: kind, Stamp: at, Here: true}
		tier.Local(f.core.Log()).Find(q, func(found core.Found, err error) {
			if err != nil {
				done()
				return
			}
			then(found.Offset, found.Offset >= 0 || found.Remote != nil) // the manifest has the objects' timestamps
		})
	}
	find(core.FindEnd, 0, func(end core.Offset, _ bool) {
		cutoff := f.cfg.Now().RetentionCutoff(s.Keep.MsMax)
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
				f.core.Log().Trim(core.Trim{Stream: s.ID, Before: end, Here: true},
					func(core.Offset, error) { done() })
			})
		})
	})
}
