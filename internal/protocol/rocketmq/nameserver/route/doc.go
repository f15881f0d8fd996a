// Package route is what brokers tell one NameServer of themselves, and where clients
// then find the queues of a topic. It is for brokers that are no nodes of this cluster:
// RocketMQ's own, and those of other clusters.
//
// A NameServer keeps nothing of it and shares it with no other: brokers register with
// every NameServer that they know, anew every 30 s. Who is silent for too long, or whose
// connection ends, is forgotten.
//
//	Table         who is registered
//	Registration  what a broker says: code 103
//	Settings      a NameServer's, by RocketMQ's names
package route
