package core

import "fmt"

// Remains is what a node's copy has of a stream under Raft, and what became of the other votes for
// its leader.
type Remains struct {
	Epoch  Epoch // of its last entry: of several copies the one with the highest epoch, then index, is the longest
	Index  Index
	Held   Offset   // all that was confirmed below it is there
	End    Offset   // what is there ends before it
	Leader NodeID   // who leads; 0: nobody
	Votes  int      // all, with this copy's
	Living []NodeID // of the others, those whose nodes live
	Away   []NodeID // of the others, those whose nodes are down and may come back
	Partly bool     // the copy has not got all of the stream yet
}

// Elects reports whether so many votes are a majority.
func (r *Remains) Elects(votes int) bool { return votes > r.Votes/2 }

// Refuses says why the copy may not go on without the others; "": it may. With force it may go on whoever
// of them could come back, but not beside a leader.
func (r *Remains) Refuses(force bool) string {
	living := 1 + len(r.Living)
	switch {
	case r.Leader != 0:
		return fmt.Sprintf("node %d is already the leader", r.Leader)
	case force:
		return ""
	case r.Partly:
		return "this replica has not caught up yet; use --force to make it the leader anyway"
	case r.Elects(living):
		return "a majority of the replicas are running and can elect a leader; use --force to continue with only this replica"
	case r.Elects(living + len(r.Away)):
		return fmt.Sprintf("the replicas on nodes %v may come back; start those nodes, or use --force if they are "+
			"permanently lost", r.Away)
	}
	return ""
}
