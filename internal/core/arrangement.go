package core

// Arrangement is a plan of the metadata leader for replicas and votes. See package planner.
type Arrangement struct {
	Moves      []Relocation
	Admissions []Admission
	Voters     []NodeID // of the metadata; nil: unchanged
	Even       bool     // nothing is left to balance

	// Repairs are the records that have changed. One without a state is deleted.
	Repairs []Repair

	// Rebalancing and Waiting, if not nil, replace the records of what blocks rebalancing and requested replicas.
	// The zero value deletes a record.
	Rebalancing, Waiting *RepairObstacle
}

// Relocation moves the replicas of a stream. It applies only to the stream as it was at Revision.
type Relocation struct {
	Stream   StreamID
	Revision Revision
	To       []NodeID // the preferred leader first
	Repair   bool     // it replaces the replica of a node that is down
	Cancel   string   // if not empty, why it undoes the move in progress
}

// Admission decides about the replicas that a stream has requested. It applies only to the stream as it was at Revision.
// Without Add and Withdraw, it begins the move that is waiting.
type Admission struct {
	Stream   StreamID
	Revision Revision
	Add      []NodeID // get a replica
	Withdraw bool     // removes the new replicas that are not in sync yet
}
