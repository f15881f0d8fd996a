package monitor

// Warning is a condition of a protocol that needs attention, but does not change the cluster's status.
type Warning struct{ Kind, Text string }

// WarningReporter is a Source whose protocol has such conditions.
type WarningReporter interface {
	// Warnings returns the current ones. It is called for every status request, and must not block.
	Warnings() []Warning
}

// ProtocolWarnings returns the warnings that the protocols of this node report.
func (s *Survey) ProtocolWarnings() (all []Warning) {
	for _, source := range s.sources {
		if r, ok := source.(WarningReporter); ok {
			all = append(all, r.Warnings()...)
		}
	}
	return append(all, s.inspected()...)
}
