// Package delay delivers delayed messages. RocketMQ has two kinds, which wait in different internal topics of their broker.
// Package send puts them there, with their real topic and queue in their properties.
//
// A message with a delay level waits in topology.ScheduleTopic, which has one queue for each level. All messages of a
// level have the same delay, so they become due in order. [Levels] reads the head of each queue that this node leads.
//
// A message with a delivery time waits in topology.TimerTopic, and expires there at that time. The core then passes it to
// [Timer.Deliver] on the queue's leader. Until then, its producer can recall it.
//
// # Invariants
//
//   - A message is delivered at least once, unless it was recalled or its topic was deleted. After a failover, those that
//     were in flight are delivered again.
//   - A level's stored position passes a message only after that is committed in its topic or in the timer queue.
//   - An unavailable topic does not delay the messages of others. Its messages move to the timer queue, and wait there.
//   - A recall affects only a message of the topic that it names.
//   - The levels of an inactive standby do not advance.
package delay
