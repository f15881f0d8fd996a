package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// A classic group is stored only when a rebalance is complete. A coordinator that takes over during a rebalance
// therefore loads the previous generation. This file keeps it from waiting a whole session timeout for a member ID
// that no client uses anymore.

// departureDelay lets one write cover all members that leave together, and none if the rebalance completes first.
const departureDelay = 100 * core.Millisecond

// noteDeparture schedules a write that tells the next coordinator not to wait for a member that was removed.
func (c *Coordinator) noteDeparture(g *group, m *member) {
	if g.stored == nil {
		return
	}
	i := slices.IndexFunc(g.stored.Members, func(s kmsg.GroupMetadataValueMember) bool { return s.MemberID == m.id })
	if i < 0 {
		return
	}
	// The member stays in the record, because its expiry is what makes any release's coordinator start a rebalance.
	g.stored.Members[i].SessionTimeoutMillis = 1
	if g.departuresDue == 0 {
		g.departuresDue = c.now.Mono + departureDelay
		g.soon(c, g.departuresDue)
	}
}

// writeDepartures stores the last complete generation again, with the changes of noteDeparture.
func (c *Coordinator) writeDepartures(g *group) {
	g.departuresDue = 0
	if g.modern == nil && g.state != Dead {
		c.write(g, []core.Record{{Stamp: c.now.Wall, Key: groupKey(g.name), Value: g.stored.AppendTo(nil)}}, func(error) {})
	}
}

// checkGeneration returns the error code for a request of a known member. A member that is ahead of a loaded group
// was in a rebalance with the previous coordinator. It must not get ILLEGAL_GENERATION, after which many clients
// discard their member ID and join as an additional member.
func (c *Coordinator) checkGeneration(g *group, generation int32) int16 {
	switch {
	case generation == g.generation:
		return errcode.None
	case generation > g.generation && g.loaded:
		c.maybePrepare(g, "the previous coordinator did not complete a rebalance")
		return errcode.RebalanceInProgress
	}
	return errcode.IllegalGeneration
}
