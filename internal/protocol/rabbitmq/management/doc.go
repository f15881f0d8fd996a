// Package management implements the parts of RabbitMQ's management HTTP API that clients and operations tools need:
// connections, queues, exchanges, bindings, virtual hosts, users, policies, definitions and health checks. Start
// with [Server] and route.go.
//
//	client ──▶ login ──▶ route ──┬──▶ operations, schema   every administrative change (change.go)
//	                             ├──▶ topology, counters   the cluster metadata and this node's state
//	                             ├──▶ other nodes          their connections and counters (peers.go)
//	                             └──▶ amqp091.LocalConn    publish, get
//
// Each file that handles requests has its own table of routes. Names in paths are percent-encoded, so the virtual
// host / is %2F. Rates are computed from samples taken every five seconds (sampler.go).
package management
