package core

// LagLimit is how long a replica must have lacked entries to count as lagging. Entries that are
// merely in flight, however distant the node, do not count as lag.
const LagLimit = 2 * Second

// StallLimit is how long a replica or a leader must have made no progress on pending entries to count as stalled.
const StallLimit = 5 * Second

// Lagging reports whether the replica has yet to catch up, or has fallen behind by LagLimit.
func (c *CopyState) Lagging() bool { return c.CatchingUp || c.Lag >= LagLimit }

// Stuck reports whether the replica has acknowledged none of the entries that it was sent for StallLimit.
func (c *CopyState) Stuck() bool { return c.Stalled >= StallLimit && !c.Restoring }

// Replica returns the state of the replica on a disk, or nil if the survey does not list it.
func (s *Survey) Replica(d DiskID) *CopyState {
	for i := range s.Copies {
		if s.Copies[i].Disk == d {
			return &s.Copies[i]
		}
	}
	return nil
}
