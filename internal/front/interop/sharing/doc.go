// Package sharing makes a topic or stream queue of one protocol available to the clients of other protocols. A
// [Book] is a node's list of these shares. The HTTP API changes it ([Open]), and each front end watches the shares
// for its protocol ([Follow]).
//
// The protocol that created an object owns it. An operator can share it under the same name, or under one that is
// valid in the other protocol, where it appears as follows:
//
//	Kafka      a topic, with one partition per log
//	RocketMQ   a topic, with one queue per log
//	AMQP       one log: a stream queue; several: a super stream NAME with NAME-0, NAME-1, …
//
// Only the owner controls retention, replication and deletion. All protocols write to the same logs (package convert
// translates the messages), and each keeps its own consumer offsets.
//
// A share is a JSON document (version 1) in the cluster metadata:
//
//	share/PROTOCOL/NAME   type View
//
// Each front end keeps its documents consistent with the owner's logs. It adds new logs to them, and deletes a
// document when its last log is deleted.
package sharing
