package interop

import (
	"encoding/binary"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/wire"
)

// The groups under which brokers store their own state among the consumer offsets. A key is the group and further
// parts, separated by zero bytes.
const (
	ScheduleReader = "\x01schedule" // the position in a delay level, by topic, broker and queue ID
	RecallGroup    = "\x01recall"   // a recalled message, by message ID and topic
)

// inspect implements Standby.Inspect.
func inspect(stream string, ordered bool) interop.Inspection {
	topic, queue, _ := strings.Cut(strings.TrimPrefix(stream, "rocket/"), "/")
	// A retry is stored before its consumer's offset passes the original. So the new primary delivers the original
	// again, or the original is lost too, and is listed under its own topic.
	repeated := func(topic string) bool { return ordered && strings.HasPrefix(topic, RetryPrefix) }
	switch {
	case topic == TimerTopic:
		return inspectTimers(repeated)
	case topic == ScheduleTopic:
		return inspectDelayLevel(queue, repeated)
	case topic == HalfTopic:
		return inspectHalves(queue)
	case repeated(topic):
		return interop.Inspection{Destination: func(core.Offset, *core.Record) (string, bool) { return "", false }}
	}
	return interop.Inspection{}
}

// inspectTimers omits recalled messages. Those that were delivered have left the timer's queue.
func inspectTimers(repeated func(topic string) bool) interop.Inspection {
	recalled := map[string]bool{}
	return interop.Inspection{Ledger: offsetsStream,
		Note: func(r *core.Record) {
			if id, found := strings.CutPrefix(string(r.Key), RecallGroup+"\x00"); found && r.Value != nil {
				recalled[id] = true
			}
		},
		Destination: func(_ core.Offset, r *core.Record) (string, bool) {
			topic := property(r, wire.PropRealTopic)
			return topic, !repeated(topic) && !recalled[property(r, wire.PropUniqueKey)+"\x00"+topic]
		}}
}

// inspectDelayLevel omits the messages that were delivered to their topics. queue is BROKER/ID.
func inspectDelayLevel(queue string, repeated func(topic string) bool) interop.Inspection {
	key := strings.Join([]string{ScheduleReader, ScheduleTopic, strings.Replace(queue, "/", "\x00", 1)}, "\x00")
	var next core.Offset
	return interop.Inspection{Ledger: offsetsStream,
		Note: func(r *core.Record) {
			if string(r.Key) == key && len(r.Value) >= 8 {
				next = core.Offset(binary.BigEndian.Uint64(r.Value))
			}
		},
		Destination: func(offset core.Offset, r *core.Record) (string, bool) {
			topic := property(r, wire.PropRealTopic)
			return topic, offset >= next && !repeated(topic)
		}}
}

// inspectHalves omits the messages that were rolled back, or committed and thus stored in their topics.
func inspectHalves(queue string) interop.Inspection {
	ops := map[core.Offset]Op{}
	return interop.Inspection{Ledger: "rocket/" + OpTopic + "/" + queue, Undecided: true,
		Note: func(r *core.Record) {
			if op, ok := ParseOp(r); ok {
				ops[op.Half] = op
			}
		},
		Destination: func(offset core.Offset, r *core.Record) (string, bool) {
			op, found := ops[offset]
			return property(r, wire.PropRealTopic), !found || !op.Ends(r.Stamp)
		}}
}

// property returns a property of a stored message, or "".
func property(r *core.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == SentHeader {
			sent, _ := ReadSent(h.Value) // a malformed one has no properties
			return string(wire.Prop(sent.Props, name))
		}
	}
	return ""
}
