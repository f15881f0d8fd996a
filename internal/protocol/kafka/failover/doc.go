// Package failover makes Kafka's clients notice a failed node quickly.
//
// A frozen node does not close its connections, so its clients would wait for their request timeout. The protocol cannot
// push metadata, but the healthy nodes can cause clients to request it. A [Tracker] watches each node that has lost a
// leadership. If that node turns out to have failed, the tracker interrupts fetches and disconnects producers.
//
// Clients are notified at most once for each failure, and never for a planned stop or transfer. Decision 048 has the details.
package failover
