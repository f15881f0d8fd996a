// Package proxy serves RocketMQ 5's gRPC clients. Start with [Serve], session.go, send.go and receive.go.
//
// The proxy stores no topics, groups or messages. Each client has a session, which is an in-process connection to
// the broker, and its calls are translated to requests of the remoting protocol. Both protocols therefore behave
// alike, and can read each other's messages:
//
//	client ──gRPC──▶ Server ──▶ client ──▶ session ──requests──▶ package gateway
//	       ◀─Telemetry── commands ◀────────────── requests from the broker
package proxy
