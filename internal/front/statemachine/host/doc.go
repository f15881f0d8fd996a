// Package host runs replicated state machines on the streams that this node leads. It loads a stream's existing
// records, appends the records that a statemachine.Runner produces, and passes requests and responses. The Kafka
// coordinators and RocketMQ's lite topics use it.
//
// The front end reports each leadership change to [Hosts.Led]. Each partition that the node leads has one [Leader]:
//
//	led ──▶ loading ──▶ loaded ◀──▶ suspended ──▶ ended
//	           ▲          │         (no leader)     ▲
//	           └──────────┴─────────────────────────┘ another node is or was the leader
//	      unknown write outcome, or panic
//
// Clients can still reach a leader that has been replaced. A leader therefore responds only if its node has a valid
// lease, or if it has committed a write since the request arrived (proof.go). A response that is safe to send in any case
// sets Reply.Unproved.
package host
