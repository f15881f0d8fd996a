package forecast

import "trine/internal/core"

// MetadataProgress is what the metadata leader reports about the other running nodes.
type MetadataProgress struct {
	Leader  core.NodeID
	Unknown bool          // the leader did not report
	Stalled bool          // it has committed none of its pending entries for StallLimit
	Lagging []core.NodeID // see CopyState.Lagging
	Stuck   []core.NodeID // see CopyState.Stuck
}

// NewSurveyedOutlook is NewOutlook for callers that have surveyed the leaders. It also considers the progress of the
// metadata on each node. surveyOf returns the survey of a stream's leader, or nil; it is called with MetadataStream.
func NewSurveyedOutlook(nodes []core.NodeInfo, surveyOf func(*core.Stream) *core.Survey) *Outlook {
	return newOutlook(nodes, metadataProgressOf(nodes, surveyOf))
}

// Metadata returns the progress of the metadata voters. It is the zero value unless the outlook is surveyed.
func (o *Outlook) Metadata() MetadataProgress { return o.metadata }

// MetadataStream describes the cluster metadata as a stream whose members are the voters.
func MetadataStream(nodes []core.NodeInfo) *core.Stream {
	metadata := &core.Stream{ID: core.CatalogStream}
	for i := range nodes {
		n := &nodes[i]
		if n.Leads {
			metadata.Leader = n.Node
		}
		if n.Voter {
			metadata.Members = append(metadata.Members, core.Member{Node: n.Node, Disk: n.Disk, InSync: true})
		}
	}
	return metadata
}

func metadataProgressOf(nodes []core.NodeInfo, surveyOf func(*core.Stream) *core.Survey) (p MetadataProgress) {
	metadata := MetadataStream(nodes)
	if p.Leader = metadata.Leader; p.Leader == 0 || len(metadata.Members) < 2 {
		return p
	}
	survey := surveyOf(metadata)
	if p.Unknown = survey == nil || !survey.Leads; p.Unknown {
		return p
	}
	p.Stalled = survey.Stalled >= core.StallLimit
	for i := range nodes {
		n := &nodes[i]
		r := survey.Replica(n.Disk)
		if r == nil || !n.Reachable() || n.Leads {
			continue
		}
		if r.Lagging() {
			p.Lagging = append(p.Lagging, n.Node)
		}
		if r.Stuck() {
			p.Stuck = append(p.Stuck, n.Node)
		}
	}
	return p
}
