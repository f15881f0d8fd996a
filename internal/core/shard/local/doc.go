// Package local represents a replica on this node: its log, the state that results from applying the log, and its
// leadership. Other components read the fields of a [Replica], but change them only through its methods. They keep their
// own state for a replica in a type that embeds it.
//
//	follower ──Lead──▶ leader ──has applied its predecessors' entries──▶ ready
//	    ▲                 └───────────────────StepDown──────────────────────┘
//
// These rules always apply:
//
//   - Entries are applied in order, and only after they are committed. The exception is a queue with one replica
//     ([Replica.AppliesEarly]). Anything that outlives the process must therefore wait for [Replica.Committed].
//   - A caller that changes Replica.Log directly calls [Replica.Mark] afterward, even if the change failed.
//   - A leader uses the newer of the roles in the metadata and in its log. Its metadata may be outdated, but its log has
//     every committed entry, so it never accepts a write after a committed fence.
package local
