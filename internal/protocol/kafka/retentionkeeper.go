package kafka

import (
	"trine/internal/core"
	"trine/internal/front"
)

// The retention keeper empties partitions whose records are all older than retention.ms.
//
// The disk deletes old segments by itself, but only those that a checkpoint covers and whose age
// has closed them. This check does not depend on either, so that an operator who lowers
// retention.ms to purge a topic finds it empty after log.retention.check.interval.ms, as in Kafka.

// retentionEvery is log.retention.check.interval.ms.
const retentionEvery = 300 * core.Second

// retentionKeeper looks through the partitions that this node leads.
type retentionKeeper struct {
	Core   front.Core
	Prefix string // of the streams' names
	Each   core.Time
	Now    func() core.Now
	Later  func(at core.Time, do func())
}

// Begin has the Keeper look for the first time after a while, and from then on.
func (k *retentionKeeper) Begin() { k.Later(k.Now().Mono+k.Each, k.look) }

func (k *retentionKeeper) look() {
	var led []*core.Stream
	for _, s := range k.Core.Streams().List(k.Prefix) {
		if s.Leader == k.Core.Self().Node && s.Keep.MsMax > 0 && s.Role == core.RoleOwn {
			led = append(led, s)
		}
	}
	k.next(led)
}

// next looks at one partition after another, so that many cost no burst.
func (k *retentionKeeper) next(led []*core.Stream) {
	if len(led) == 0 {
		k.Begin()
		return
	}
	s := led[0]
	done := func() { k.next(led[1:]) }
	find := func(kind core.FindKind, at core.Stamp, then func(core.Offset)) {
		f := core.Find{Stream: s.ID, Kind: kind, Stamp: at, Here: true}
		k.Core.Log().Find(f, func(found core.Found, err error) {
			if err != nil {
				done()
				return
			}
			then(found.Offset)
		})
	}
	find(core.FindEnd, 0, func(end core.Offset) {
		find(core.FindStamp, k.Now().Wall-core.Stamp(s.Keep.MsMax), func(young core.Offset) {
			if young >= 0 {
				done()
				return
			}
			find(core.FindStamp, 0, func(dated core.Offset) {
				if dated < 0 { // it is empty, or nobody knows how old its records are
					done()
					return
				}
				k.Core.Log().Trim(core.Trim{Stream: s.ID, Before: end, Here: true},
					func(core.Offset, error) { done() })
			})
		})
	})
}
