package peers

import (
	"slices"

	"trine/internal/core"
)

// SetLargeStates sets core.Health.LargeStates and core.Health.StateFull in this node's report.
func (s *Set) SetLargeStates(large []core.StreamID, full bool) {
	if statesDiffer(s.Own(), large, full) {
		s.Detector.SetLargeStates(large, full)
		s.Publish()
	}
}

func statesDiffer(report *core.Health, large []core.StreamID, full bool) bool {
	return report.StateFull != full || !slices.Equal(report.LargeStates, large)
}
