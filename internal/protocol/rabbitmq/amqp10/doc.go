// Package amqp10 is the front end for AMQP 1.0, as RabbitMQ 4.3 speaks it. It implements connections, sessions, links
// and addresses on top of package model, which it shares with AMQP 0-9-1. Package setup calls [Open] for clients whose
// protocol header satisfies [IsHeader]. Start reading at conn.go and session.go.
//
//	conn ── session ─┬─ incomingLink ── target: publisher, managementTarget
//	                 └─ outgoingLink ── source: queueSource, streamSource, managementSource
//
// Links are named from the server's point of view: a client sends on an incoming link. Everything is guarded by the
// lock of the connection's socket.Wire, and nothing blocks. While a session waits for the broker, its frames are kept
// in a backlog, so that they take effect in order and other sessions continue.
package amqp10
