package core

// Resource is a part of a machine that replicated writes can wait for. The values are sent between nodes.
type Resource uint8

// The values of Resource.
const (
	NoResource Resource = iota
	DiskResource
	NetworkResource
	CPUResource
)

// String returns the name that the API and the log use for the resource.
func (r Resource) String() string {
	switch r {
	case NoResource:
		return ""
	case DiskResource:
		return "disk"
	case NetworkResource:
		return "network"
	case CPUResource:
		return "cpu"
	}
	return "unknown"
}

// Pace describes how long a node takes to complete replicated writes. Its times are averages over the last second.
type Pace struct {
	Time  Time       // LocalTime plus the time of its links
	Local Time       // that a write waits for its CPU and its disk; 0 for a node of an earlier release
	Links []LinkPace // to the peers that it reaches

	// Bottleneck is set while it has been late for several seconds, and names what writes mainly wait for.
	Bottleneck Resource
	// Slow is set if it is also much later than most nodes, and its load does not explain that.
	Slow bool
	// Since is when it became late, or slow.
	Since Stamp

	// Peak has the highest rates that it has recently sustained.
	Peak Work
}

// LinkPace describes a link as one of its ends measures it.
type LinkPace struct {
	Node  NodeID
	Time  Time // by which incoming data is delayed beyond the link's shortest round trip
	Main  bool // it carries at least half as much as the node's busiest link
	Lossy bool // many outgoing packets must be sent again
}

// Work is an amount of work of each kind, or a rate per second.
type Work [WorkKinds]int64

// The indexes of Work.
const (
	WorkDiskBytes      = iota
	WorkDiskOperations // see DiskWork
	WorkNetworkBytes   // of peers and clients together, in the busier direction
	WorkLinkBytes      // of the busiest link, in its busier direction
	WorkCPU            // Time
	WorkKinds
)
