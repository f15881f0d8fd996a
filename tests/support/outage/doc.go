// Package outage measures what applications experience when one of three machines dies. The tests in
// tests/failure/highavailability and `bench/run dead-machine` use it. It requires root, a private network namespace
// (see package netns), and `tests/install --long`.
//
// The tests use an [Installation], whose machines run systemd and are set up with the commands of
// docs/operate/HIGH-AVAILABILITY.md. The benchmark uses a [Site], whose machines are only network namespaces, so that
// [StartPeer] can run RabbitMQ, Kafka or RocketMQ behind the same load balancer as [StartTrine].
//
// A [Load] runs client libraries with their default timeouts (clients.go). Each client has several flows. A flow is
// a producer that sends ten numbered messages per second to its own queue or topic, and a consumer on a separate
// connection. The Go clients run in this process, and the others in probes/. All log one line for each event:
//
//	event UNIX_MILLISECONDS FLOW sent|acked|failed|received NUMBER DETAIL
//
// The probe of RocketMQ's Java client 5 also logs the event "abandoned"; see [Load.Abandonment].
//
// history.go computes the interruptions, and the lost and reordered messages, from these events.
package outage
