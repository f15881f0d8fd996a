package pace

import "trine/internal/core"

// LaneOf returns the kind of connection on which a message travels: small ones that others wait
// for never stand behind batches. Route selects one of the bulk connections.
func LaneOf(m core.Message) core.Lane {
	switch m := m.(type) {
	case *core.Replicate:
		// An empty append must not overtake the entries before it. The follower would reject it, and the
		// leader would send everything that is in flight again.
		if m.Type == core.RepAppend || m.Checkpoint != nil {
			return core.LaneBulk
		}
	case *core.Filled, *core.Lends, *core.Holds, *core.Held: // claims in order with lends
		return core.LaneBulk
	case *core.Probe:
		return core.LaneBulk
	case *core.Request:
		switch m.Body.(type) {
		case *core.Enter, *core.AttachAsk, *core.SettleAsk, *core.CreditAsk, *core.DetachAsk, *core.Adoption,
			*core.TrackRequest:
			return core.LaneBulk // in order within a stream
		}
	case *core.Response:
		switch b := m.Body.(type) {
		case *core.ReadDone, *core.Tracking:
			return core.LaneBulk
		case *core.Survey:
			if b.Usage != nil && len(b.Usage.Streams) > 1 {
				return core.LaneBulk
			}
		}
	}
	return core.LaneControl
}
