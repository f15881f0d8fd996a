// Package drills tests the failover guarantee of a queue or topic on a running cluster. Package admin exposes
// [Drills] through the HTTP API. (The separate package drill starts its own clusters and injects faults into them.)
//
// A [Drill] creates a test stream with the same mode and nodes as the queue or topic. It writes messages while
// leadership moves to another node, or while the operator stops the leader, and then reads them back and counts
// them. It does not touch user data.
//
// Only one drill runs in a cluster at a time. The test stream and the document that marks the drill as running
// belong to the process that runs it, so both are deleted if that process fails.
//
//	drill/now       type Drill: the running drill and its node
//	drill/done/ID   type Drill: the result of a finished drill
package drills
