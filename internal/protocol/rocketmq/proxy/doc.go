// Package proxy serves RocketMQ's clients of release 5 and later, which speak gRPC.
//
// It keeps nothing of topics, groups or messages. Each client has a session: a connection to the broker
// inside this process, over which its calls become requests of the remoting protocol. So both protocols
// share every rule, and what one of them writes the other reads:
//
//	client ──gRPC──▶ Server ──▶ client ──▶ session ──requests──▶ rocket.Conn
//	       ◀─Telemetry── commands ◀────────────── requests of the broker's
package proxy
