package core

// DiskStats is what a node measures of its own disk.
type DiskStats struct {
	Pending Time  // age of the oldest write or flush that has not finished; 0 if there is none
	Latency Time  // duration of the last flush that finished
	Idle    Time  // time since that flush finished
	Queued  Time  // age of the oldest write that the node has not completed, except for those of a catch-up
	Free    int64 // bytes available to the node; negative if unknown
	Full    bool  // the disk refuses even the small writes of metadata and acknowledgements

	// Unloaded is the duration of a flush while the node gave the disk no other work; 0 if unknown. It is measured on request.
	Unloaded Time

	Completed DiskWork // since the process started; zero for a node of an earlier release
}

// DiskWork is an amount of I/O that a disk has completed for a node. It excludes writes into the page cache and reads
// from it.
type DiskWork struct {
	Written    int64 // bytes
	Read       int64 // bytes
	Operations int64 // flushes and reads
}

// DiskState is the failure detector's verdict on a node's disk. The values are sent between nodes.
type DiskState uint8

// The values of DiskState, in order of severity.
const (
	DiskHealthy DiskState = iota
	DiskSlow              // the node is slow because of its disk; see Pace
	DiskFull              // see DiskStats.Full
	DiskStalled           // a flush has been pending for longer than the failure timeout, and the disk makes no other progress
)

// String returns the name that the API and metrics use for the state.
func (d DiskState) String() string {
	switch d {
	case DiskHealthy:
		return "healthy"
	case DiskSlow:
		return "slow"
	case DiskFull:
		return "full"
	case DiskStalled:
		return "stalled"
	}
	return "unknown"
}

// Health is a node's own report on its disk and its connections, sent with every heartbeat.
type Health struct {
	Reported bool // the fields below are valid

	Stats     DiskStats
	Disk      DiskState
	DiskSince Stamp // when the disk's trouble began; 0 while it is healthy

	// Unheard lists the nodes from which it has received nothing lately, sorted.
	Unheard []NodeID
	// OneWay lists the nodes that it hears, but that do not hear it or are isolated, sorted.
	OneWay []NodeID
	// Unreachable lists the running nodes with which it lacks two-way contact while other nodes
	// have it, sorted. The node is partially connected if the list is not empty.
	Unreachable []NodeID
	// Overdue lists the nodes that it hears, but from which a connection has made no progress lately, sorted.
	Overdue []NodeID
	// LargePacketsLost lists the nodes to which it has no link because the path loses large packets, sorted.
	LargePacketsLost []NodeID
	// Isolated is set while it lacks two-way contact with a majority of the metadata voters.
	Isolated bool
	// Reconnecting is set while it lacks contact with a node just after one of them has returned. It is
	// not known yet whether their link is cut.
	Reconnecting bool
	// LoneMetadata is set while it leads the metadata and commits with a witness's vote. Until the other
	// voters have caught up, none of them can be elected.
	LoneMetadata bool

	// LargeStates lists the streams with the largest state in memory, sorted, while that memory is running out. Front
	// ends that can block a publisher do so for these streams.
	LargeStates []StreamID
	// StateFull is set while that memory is exhausted. Leaders then reject the writes that would need more of it.
	StateFull bool

	// Delay is about how long work for streams waits in its event loops. It is 0 unless the node is overloaded.
	Delay Time

	Pace Pace

	// Demoted is set while it gives up its leaderships because it is slow or its disk is stalled, and stays out of
	// in-sync sets. It remains set for a probation period after it has recovered.
	Demoted bool
	// Penalty orders the nodes as leaders: 0 is best. A leader transfers its leadership to an
	// in-sync replica with a lower penalty. Demotion and partial connectivity raise it.
	Penalty int
	// ProbationEnds is when the penalty of a recovered node returns to 0; otherwise 0.
	ProbationEnds Stamp
	// Moved counts the leaderships that it has given up since its penalty rose above 0.
	Moved int
}

// SlowBy reports whether the node is slow because of a resource.
func (h *Health) SlowBy(r Resource) bool { return h.Pace.Slow && h.Pace.Bottleneck == r }
