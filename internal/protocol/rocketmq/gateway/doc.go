// Package gateway is the access to a node's brokers for the other interfaces: gRPC (package proxy) and HTTP (package bulkapi).
//
// Those translate their calls into remoting requests on a connection inside the process. The requests pass the same table and
// reach the same components as a remoting client's. The translation also needs to look up topics, routes and groups.
//
// # Invariants
//
//   - Every change goes through a connection, and is therefore authorized and audited. The lookups change nothing.
//   - A lookup with a context waits for the latest metadata before it gives a negative result.
package gateway
