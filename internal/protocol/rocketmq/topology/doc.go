// Package topology stores RocketMQ's topics and broker groups in the cluster metadata. A topic has queues in one or
// more broker groups, and each group has a replication mode. All parts of the RocketMQ front end read them from a
// [View], which is a node's copy. Start with table.go; topics.go creates and changes topics.
//
//	document rocket/group/NAME         type GroupDoc; absent for a node's own group
//	document rocket/topic/NAME         type TopicDoc
//	document rocket/numbers            the next free queue number (wire.PhysicalOf)
//	stream   rocket/TOPIC/GROUP/QUEUE  one message queue
package topology
