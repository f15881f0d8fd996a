package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/position"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
)

// withResolvedOffsets returns a function that passes the response to an OffsetFetch on to answer, after it has moved the
// outdated offsets back to where their partitions were truncated. Both functions run under the connection's lock.
func (c *Conn) withResolvedOffsets(q *kmsg.OffsetFetchRequest, outdated *[]group.Outdated,
	answer func(kmsg.Response)) func(kmsg.Response) {
	return func(response kmsg.Response) {
		// An earlier coordinator may have known a history that this node does not know yet.
		c.certain(len(*outdated) == 0, func(error) {
			lookups := newCountdown(func() { answer(response) })
			for _, o := range *outdated {
				s := c.f.topics.get(o.Topic).stream(o.Partition)
				epoch := s.EpochOfHistory(o.History)
				if !s.TruncatedSince(epoch) || o.HasEpoch && s.Leader == 0 {
					continue
				}
				lookups.add(1)
				position.Resolve(c.f.core.Log(), s, core.Offset(*o.Offset), epoch, func(at core.Offset, err error) {
					c.later(func() {
						if err == nil {
							*o.Offset = int64(at)
						} else if !o.HasEpoch {
							response = refusal(q, errcode.CoordinatorLoadInProgress)
						}
						lookups.done()
					})
				})
			}
			lookups.done()
		})
	}
}
