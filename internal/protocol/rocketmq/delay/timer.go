package delay

import (
	"encoding/base64"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// Timer delivers and recalls the messages in topology.TimerTopic. That topic is replicated by a majority in every mode. Its
// queue keeps the time, so Timer has no state.
type Timer struct {
	Node      *env.Node
	Available *availability.Tracker
	Store     *store.Store
	Offsets   *offsets.Store
}

// DeliveryTime returns when a message is to be delivered, or 0 for at once. valid is false if its properties are malformed, or
// the time is more than limitMs ahead.
func DeliveryTime(m *message.Message, now core.Stamp, limitMs int64) (at core.Stamp, valid bool) {
	if m.Prop(wire.PropTimerOut) != nil {
		return 0, true // it has already waited
	}
	for _, p := range []struct {
		name       string
		unit, base core.Stamp
	}{{wire.PropDelaySeconds, 1000, now}, {wire.PropDelayMs, 1, now}, {wire.PropDeliverMs, 1, 0}} {
		value := m.Prop(p.name)
		if value == nil {
			continue
		}
		n, ok := wire.ParseInt(value)
		if !ok || n > int64(1<<50) {
			return 0, false
		}
		if at = core.Stamp(n)*p.unit + p.base; at <= now {
			at = 0
		}
		return at, at <= now+core.Stamp(limitMs)
	}
	return 0, true
}

// PrepareTimer converts a message for a queue into one that waits in topology.TimerTopic until the given time.
func PrepareTimer(m *message.Message, at core.Stamp, topic string, queue int) {
	m.SetDestination(topic, queue)
	m.Props = wire.AppendProp(m.Props, wire.PropTimerOut, strconv.FormatInt(int64(at), 10))
	m.Expires = at
}

// Deliver stores an expired message of a timer queue in its topic, unless it was recalled. After an error, the core repeats
// the call.
func (t *Timer) Deliver(source core.Forward, done func(error)) {
	t.Offsets.Sync(func(err error) {
		if err != nil {
			done(err)
			return
		}
		m := &message.Message{}
		m.Decode(nil, &source.Record, nil)
		switch topic, _ := m.Destination(); {
		case t.recalled(string(m.Prop(wire.PropUniqueKey)), topic):
			done(nil) // the recall stays stored, because the core can pass the message again
		case t.Node.View.Topic([]byte(topic)) != nil:
			t.store(&source, m, done)
		default: // this node may not know the topic yet
			t.Node.Cluster().Sync(func(err error) {
				if err != nil {
					done(err)
					return
				}
				t.store(&source, m, done)
			})
		}
	})
}

// store stores a message in its topic, on another broker if necessary. It drops the message if the topic was deleted.
func (t *Timer) store(source *core.Forward, m *message.Message, done func(error)) {
	name, id := m.Destination()
	topic := t.Node.View.Topic([]byte(name))
	if topic == nil {
		t.Node.Log.Warn("dropped delayed message for deleted topic", "topic", name)
		done(nil)
		return
	}
	broker := strings.Split(strings.TrimPrefix(source.Stream.Name, topology.Prefix), "/")[1]
	var target *core.Stream
	if q := t.Available.DeliveryQueue(topic, broker, id); q != nil {
		target = q.Stream.Load()
	}
	if target == nil {
		done(t.Store.Unroutable(source, name))
		return
	}
	props := wire.WithoutProps(nil, m.Props, wire.PropTimerEnqueue, wire.PropTimerDequeue)
	props = wire.AppendProp(props, wire.PropTimerEnqueue, strconv.FormatInt(int64(source.Record.Stamp), 10))
	props = wire.AppendProp(props, wire.PropTimerDequeue, strconv.FormatInt(int64(t.Node.LastTick().Wall), 10))
	if len(props) <= wire.PropsBytesMax { // otherwise, clients could not read any property
		m.Props = props
	}
	t.Store.Move(source, target, m.Record(), 0, done)
}

// Requests lists the requests that this package handles.
var Requests = []request.Row[func(*Timer, *conn.Conn, core.Now)]{
	{Code: wire.RecallMessage, Permission: request.Topic("topic", auth.Write), Handler: (*Timer).recall},
}

// A recall is stored among the offsets, as an entry of interop.RecallGroup whose value is the delivery time. Its key is the
// message's unique key with its topic. Stored entries can also have the unique key alone.
const (
	recallKeepMs = 3600_000 // after the delivery time
	// recallSample is how many stored entries each recall inspects for expiry. It adds one, so few expired ones remain.
	recallSample = 16
)

func recallKey(id, topic string) string { return id + offsets.Separator + topic }

// RecallHandle returns the handle with which a producer can recall a message for q. Call PrepareTimer first.
func RecallHandle(m *message.Message, q *topology.Queue) string {
	fields := []string{"v1", q.Topic, q.Group, strconv.FormatInt(int64(m.Expires), 10), string(m.Prop(wire.PropUniqueKey))}
	return base64.URLEncoding.EncodeToString([]byte(strings.Join(fields, " ")))
}

// recall handles RecallMessage. It cancels the delivery of a message whose delivery time is still ahead, and responds when
// the recall is replicated.
func (t *Timer) recall(c *conn.Conn, now core.Now) {
	name := c.Cmd.Str("topic")
	topic := t.Node.View.Topic([]byte(name))
	if topic == nil {
		c.FailAfterSync(wire.TopicNotExist, "recall failed, the topic["+name+"] not exist")
		return
	}
	decoded, err := base64.URLEncoding.DecodeString(c.Cmd.Str("recallHandle"))
	handle := strings.Split(string(decoded), " ")
	if err != nil || len(handle) < 5 || handle[0] != "v1" {
		c.Fail(wire.IllegalOperation, "recall handle is invalid")
		return
	}
	broker, id, a := handle[2], handle[4], c.Ask()
	at, _ := wire.ParseInt([]byte(handle[3]))
	switch remaining := at - int64(now.Wall); {
	case handle[1] != name:
		c.Fail(wire.IllegalOperation, "recall failed, topic not match")
	case topic.Part(broker) == nil:
		c.Fail(wire.IllegalOperation, "recall failed, broker service not available")
	case remaining <= 0 || remaining >= t.Node.View.Group(broker).Settings.TimerMaxMs:
		c.Fail(wire.IllegalOperation, "recall failed, timestamp invalid")
	default:
		records := append(t.expiredRecalls(now), offsets.Entry(interop.RecallGroup, recallKey(id, name), at))
		t.Offsets.Append(records, func(err error) {
			c.Locked(func(core.Now) {
				if err != nil || a.Oneway {
					c.Outcome(a, err)
					return
				}
				w := c.AnswerTo(a, wire.Success, "")
				w.Str("msgId", id)
				w.Str("MSG_REGION", t.Node.Region)
				c.End()
			})
		})
	}
}

// recalled reports whether a message was recalled. Call Offsets.Sync first.
func (t *Timer) recalled(id, topic string) (recalled bool) {
	t.Offsets.ViewEntries(interop.RecallGroup, func(recalls map[string]int64) {
		if _, recalled = recalls[recallKey(id, topic)]; recalled {
			return
		}
		if _, recalled = recalls[id]; !recalled {
			return
		}
		for key := range recalls { // the entry without a topic applies only if a node of the first release has stored it alone
			recalled = recalled && !strings.HasPrefix(key, recallKey(id, ""))
		}
	})
	return recalled
}

// expiredRecalls returns tombstones for a random sample of the recalls that are no longer needed.
func (t *Timer) expiredRecalls(now core.Now) (tombstones []core.Record) {
	cutoff, left := int64(now.Cutoff(recallKeepMs)), recallSample
	t.Offsets.ViewEntries(interop.RecallGroup, func(recalls map[string]int64) {
		for key, due := range recalls {
			if due < cutoff {
				// The key without a topic must not remain alone, because it would then apply to all topics.
				if id, _, hasTopic := strings.Cut(key, offsets.Separator); hasTopic && recalls[id] < cutoff {
					tombstones = append(tombstones, offsets.Tombstone(interop.RecallGroup, id))
				}
				tombstones = append(tombstones, offsets.Tombstone(interop.RecallGroup, key))
			}
			left--
			if left == 0 {
				return
			}
		}
	})
	return tombstones
}
