// Package lite serves the consumers of lite topics (RocketMQ 5.5). A lite topic is an ordered channel inside a
// parent topic, and is created by the first message that names it. The RocketMQ front end has one [Service] per
// node.
//
// The messages are stored in the parent topic. All other state is in the parent's state stream, whose leader runs a
// dispatch.Machine. Any node can serve any consumer:
//
//	consumer ──▶ its node ──Log.Ask──▶ the leader selects messages ──▶ its node reads them from the parent topic
package lite
