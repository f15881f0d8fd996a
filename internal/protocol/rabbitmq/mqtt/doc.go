// Package mqtt implements MQTT 3.1, 3.1.1 and 5.0 on top of package model, which provides logins, routing and queues.
// Package setup opens its listeners. Start with conn.go, then connect.go, publish.go and deliver.go.
//
//	State                                    Stored in                         File
//	owner of a client ID, will, QoS 2        the registry (package session)    connect.go, sessionstate.go
//	wills that are due, unfinished QoS 2     the registry's outboxes           outbox.go, qos2.go
//	takeovers from unreachable nodes         documents                         evictions.go
//	subscriptions and their messages         a queue and its bindings          sessionqueue.go
//	sessions from RabbitMQ                   two queues and their bindings     imported.go
//	QoS 0 subscriptions of a clean session   memory, fed by a relay queue      relay.go
//	shared subscriptions                     a queue and documents per group   shared.go
//	retained messages                        a stream (package retained)       retainedstore.go
//
// docs/internals/decisions/036-mqtt.md explains the design.
//
// # Concurrency
//
// The lock of a connection's socket.Wire guards all its state. Packets that need no other node are handled under that
// lock. The other work runs on goroutines that exist only while they are needed, and that take the lock for short steps:
//
//   - An operation serves CONNECT, SUBSCRIBE or UNSUBSCRIBE. Later packets wait until it ends.
//   - The worker commits QoS 2 state and retained messages, and then routes the publishes that have waited for that.
//   - The closer ends the connection after both have finished.
//
// The lock of an agent is taken before that of a connection. Every other mutex is held only briefly, and never while a
// connection is being locked.
package mqtt
