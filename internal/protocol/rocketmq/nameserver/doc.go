// Package nameserver implements RocketMQ's NameServer, which gives clients the broker addresses for a topic's queues
// and stores a key-value table. It runs in every node, and can also run standalone.
//
//   - [Server] handles the requests. Its routes cover this cluster, and external brokers that register with it
//     (package route).
//   - [Groups] maps this cluster's broker names to nodes and ports.
//   - [Keys] is the key-value table, in the cluster metadata or, for a standalone server, in a file.
//   - [Herald] registers the broker names that a node serves with external NameServers.
package nameserver
