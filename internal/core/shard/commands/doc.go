// Package commands turns the requests of front ends and operators into metadata commands.
//
//	request ──check the cluster version and the nodes──▶ propose ──▶ applied here ──▶ in effect on every node
//
// A command that an older node could not apply is refused before it is proposed. A change by a front end is reported only
// once it is in effect on every node. So is its refusal, which tells a client that an object exists or is gone.
package commands
