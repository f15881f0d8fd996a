package standby

import (
	"fmt"

	"trine/internal/core"
)

// clockSkewMaxMs is the difference between the clocks of the clusters that a link tolerates without an error.
const clockSkewMaxMs = 60_000

// compareClocks returns an error if the primary's time for a poll is far from the period in which the standby waited
// for it. Copying continues, but each cluster applies retention, TTLs and delays by its own clock.
func compareClocks(sent, primary, received core.Stamp) error {
	skew, direction := sent-primary, "ahead of"
	if primary > received {
		skew, direction = primary-received, "behind"
	}
	if primary == 0 || skew <= clockSkewMaxMs {
		return nil
	}
	return fmt.Errorf("the standby's clock is %d s %s the primary's, so messages can expire at the wrong time; "+
		"synchronize the clocks", skew/1000, direction)
}
