// Package rocketmq is the front end for RocketMQ's remoting protocol. Each node acts as both a NameServer and a broker, on
// all of its RocketMQ ports.
//
// This package only connects the components. [Front] creates them (front.go), a [Conn] combines their sessions for one client
// (conn.go), and [Service] adds the listeners (serve.go). Each component lists its requests in a table, with their permissions,
// audit records and handlers (package request). conn.go joins those tables.
//
// # Brokers
//
// A broker name (topology.Group) is a stable label for a set of queues and their replication mode. Its address is that of a
// live node, which forwards requests for the queues that it does not lead. Most clients do not include the broker name in their
// requests, so a node listens on a separate port for each broker that it may have to serve (package nameserver).
//
// # Components
//
// These handle requests:
//
//	send          sends, retries and replies
//	pull          pulls
//	pop, lite     consumption with acknowledgments of single messages
//	membership    heartbeats, consumer groups and queue locks
//	offsets       consumer offsets
//	query         lookups by time, message ID and key
//	delay         delay levels, timers and recalls
//	transaction   half messages, commits and checks
//	groupconfig   the settings of consumer groups
//	admin         topics, groups, settings and statistics
//	nameserver    routes, and the key-value table
//	acl           users and permissions
//
// They build on these:
//
//	conn          a client's connection: login, authorization, audit and shutdown; package remoting has its framing
//	env           the node's core, log, counters and timers
//	topology      topics, queues and brokers, and the default settings
//	availability  which queues this node can write and read
//	store         reads and writes of single messages by the broker itself
//	message       messages as records
//
// The others serve the rest of the node:
//
//	gateway       access for gRPC (package proxy) and HTTP (package bulkapi)
//	standby       positions of consumers on a link between clusters
//	monitoring    outages and metrics
//	maintenance   startup settings and zones
//
// A component never imports this package, and receives only the components that it uses.
//
// # Locks
//
// A connection's lock (socket.Wire) is taken first, then the lock of a component, and then those of env, topology and
// nameserver. Never lock a connection while holding a component's lock, or the lock of another connection.
package rocketmq
