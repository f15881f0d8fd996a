// Package outage measures what applications experience when one of three machines dies. The tests in
// tests/failure/highavailability and `bench/run dead-machine` use it. It requires root, a private network namespace
// (see package netns), and `tests/install --long`.
//
// A [Site] has three machines in network namespaces. [StartTrine] sets them up from the code blocks of
// docs/operate/HIGH-AVAILABILITY.md (guide.go), and [StartPeer] runs RabbitMQ, Kafka or RocketMQ on them instead.
//
// A [Load] runs client libraries with their default timeouts (clients.go). Each client has several flows. A flow is
// a producer that sends ten numbered messages per second to its own queue or topic, and a consumer on a separate
// connection. The Go clients run in this process, and the others in probes/. All log one line for each event:
//
//	event UNIX_MILLISECONDS FLOW sent|acked|failed|received NUMBER DETAIL
//
// history.go computes the interruptions, and the lost and reordered messages, from these events.
package outage
