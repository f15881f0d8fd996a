// Package rows repeats on Trine a failure test that was run on a RabbitMQ cluster, so that the results can be
// compared in one table. [Run] performs it, and returns the table's rows ([Row]).
//
// Node 1 leads a classic, a mirrored and a quorum queue. Each queue has a publisher and a consumer on every node,
// and they reconnect to another node when theirs fails. Before, Away and After are the durations of the phases:
//
//	start ── Before ── fault ── Away ── repair ── After ── stop publishers ── drain ── Row
//
//	kill       SIGKILL to node 1
//	stop       SIGTERM to node 1
//	pause      SIGSTOP to node 1, later SIGCONT
//	cable      node 1 is disconnected from the other nodes and from clients
//	partition  node 1 is disconnected from the other nodes, but not from clients
//
// Each publisher has one mandatory message in flight, and waits for its confirm. Each consumer delays its
// acknowledgements briefly, so that there are unacknowledged messages when the fault occurs. A message is lost if it
// was confirmed, was not returned, and was never delivered.
package rows
