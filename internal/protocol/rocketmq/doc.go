// Package rocketmq is the front end for RocketMQ's remoting protocol. Each node acts as both a NameServer and a
// broker, on all of its RocketMQ ports. [Front] holds a node's state, and [Service] adds the listeners. Start with
// conn.go, send.go and pull.go.
//
// A broker name (a "group" in the code) is a stable label for a set of queues and their replication mode. Its
// address is that of a live node, which forwards requests for the queues that it does not lead. Most clients do not
// include the broker name in their requests, so a node listens on a separate port for each group that it may have to
// serve (package nameserver).
//
// Package topology stores the topics, queues and broker groups. This package stores:
//
//	document rocket/member/GROUP/CLIENT/NODE   a consumer that is connected to that node
//	document rocket/lock/GROUP                 the queue locks of orderly consumers
//	document rocket/kv/NAMESPACE/KEY           the NameServers' key-value table
//	stream   rocket/offsets                    consumer offsets, compacted by queue
//
// Lock order: a connection's lock (socket.Wire), then Front.mu, then the locks of topology and nameserver. Do not
// call the broker API or lock a connection while holding Front.mu. The last two packages make no outside calls while
// holding their locks.
//
// The default broker settings, such as the delay levels, are in topology/settings.go.
package rocketmq
