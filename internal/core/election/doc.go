// Package election decides when a node campaigns for the leadership of its Raft groups.
//
// Raft's own randomized timeouts take seconds and let voters split the vote. The failure detector knows
// sooner that a leader is lost, so the voters campaign in a fixed order instead ([Rank]): the first at
// once, and each further one 150 ms later, or as soon as it has refused a candidate with a shorter log.
// A node that has many leaderless groups limits the number of concurrent campaigns, so that no vote waits
// behind thousands of others ([Scheduler]):
//
//	no leader ──▶ waiting ── its turn has come ──▶ campaigning ──▶ has a leader
//	                 ▲                                  │ no leader in time
//	                 └────────── back off ◀─────────────┘
//
// Voters are ranked by their health, and then by their position in the member list. Groups for which
// clients wait go ahead of idle ones ([Scheduler.Expedite]).
//
// The package only chooses the time. Raft decides who wins, and package lease when a vote may be cast.
// It is pure: the caller passes the time and random numbers.
package election
