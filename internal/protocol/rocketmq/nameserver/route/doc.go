// Package route is a NameServer's routing table for external brokers: RocketMQ's own, and the nodes of other Trine
// clusters. Package nameserver adds each [Registration] (request code 103) to a [Table], and looks up topics in it.
// [Settings] is the NameServer's configuration, under RocketMQ's names.
//
// The table is neither stored nor replicated, because brokers register with every NameServer every 30 s. A broker is
// removed when its registration expires or its connection closes.
package route
