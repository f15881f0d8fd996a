// Package produce handles Kafka's Produce request.
//
// A request passes these steps, each of which may wait:
//
//	decode ─▶ resolve topics ─▶ reserve memory ─▶ forward ─▶ validate ─▶ append ─▶ join transaction ─▶ reply
//	codec.go  produce.go        validate.go       forward.go validate.go append.go transaction.go
//
// # Invariants
//
// A producer's batches reach the log in the order of its requests. Requests are pipelined, so a step that waits before the
// append blocks the connection's next request.
//
// A batch is validated once, and is stored unchanged unless the topic's settings require otherwise.
//
// With acks=0, nothing is sent to the client. A refused batch therefore closes the connection.
package produce
