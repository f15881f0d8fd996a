package monitor

// Outage is a condition that blocks clients although the nodes and replicas may be healthy.
type Outage struct {
	Kind   string `json:"kind"`
	Text   string `json:"text"`
	Remedy string `json:"remedy"`
}

// OutageReporter is a Source whose protocol has such conditions.
type OutageReporter interface {
	// Outages returns the current ones. It is called for every status request, and must not block.
	Outages() []Outage
}

// ProtocolOutages returns the outages that the protocols of this node report.
func (s *Survey) ProtocolOutages() (all []Outage) {
	for _, source := range s.sources {
		if r, ok := source.(OutageReporter); ok {
			all = append(all, r.Outages()...)
		}
	}
	return all
}
