package core

// Operation is what an operator asks of the cluster. One of its fields is set.
type Operation struct {
	Raise  *Raise
	Elect  *Elect
	Drain  *Draining
	Remove *Removal

	FailureTimeoutMs int64  // sets the cluster's failure timeout
	RepairAfterMs    *int64 // sets the repair delay; 0 turns automatic repair off
}

// Trial asks whether the cluster metadata would accept a change now. Nothing is proposed.
type Trial struct {
	Operation // a Raise, a Drain, or an Elect in a stream without Raft

	Stream string      // the subject of Alter and MoveTo, which can both be set
	Alter  *Alteration // as in Change
	MoveTo []NodeID
}

// Raise asks for a newer version of the cluster.
type Raise struct {
	To int
	// Without names nodes that are down and do not count. They come back with a newer release only.
	Without []NodeID
	// New marks a cluster that was formed with version To, instead of being upgraded to it. It gets that version's defaults.
	New bool
}

// Elect has the copy of a stream on a node lead, whatever it lacks. Under Raft the node itself is asked.
type Elect struct {
	Stream string
	Node   NodeID
	Force  bool // under Raft: also where other copies may come back
}
