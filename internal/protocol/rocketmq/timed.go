package rocketmq

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/forward"
)

// A message that is to be delivered at a time of its own waits in its group's queue of
// topology.TimerTopic, which nobody consumes from, until it expires there. What a queue
// gives up is routed by the node that leads it, at least once: so the wait needs no
// clock but the queue's, and each leader goes on with it. The queue is kept by a
// majority, whatever the group's mode is.
//
// A message that is called back stands among the consumers' offsets, under recallGroup
// and its unique key, with its time, until a recall that comes an hour after that or later. It stands
// there twice: alone, as nodes of the first release look for it, and with the topic of which it was
// called back. Who may write to one topic recalls no message of another by that.
const recallGroup = interop.RecallGroup

// deliverAt gives when a message wants to be delivered, 0: at once. It may not be more than most ms ahead.
func deliverAt(m *content, now core.Stamp, most int64) (at core.Stamp, ok bool) {
	if m.prop(wire.PropTimerOut) != nil {
		return 0, true // it has waited already
	}
	for _, p := range []struct {
		name        string
		scale, from core.Stamp
	}{{wire.PropDelaySeconds, 1000, now}, {wire.PropDelayMs, 1, now}, {wire.PropDeliverMs, 1, 0}} {
		v := m.prop(p.name)
		if v == nil {
			continue
		}
		n, ok := wire.ParseInt(v)
		if !ok || n > int64(1<<50) {
			return 0, false
		}
		if at = core.Stamp(n)*p.scale + p.from; at <= now {
			at = 0
		}
		return at, at <= now+core.Stamp(most)
	}
	return 0, true
}

// timed puts a message aside until its time; false where it has none.
func (c *Conn) timed(now core.Now, s send, q *topology.Queue, m *content) bool {
	most := c.f.view.Group(q.Group).Settings.TimerMaxMs
	at, ok := deliverAt(m, now.Wall, most)
	switch {
	case !ok:
		c.Fail(wire.MessageIllegal, fmt.Sprintf("timer message illegal, the delay time should not be bigger "+
			"than the max delay %dms", most))
		return true
	case at == 0:
		return false
	case string(m.prop(wire.PropTranMsg)) == "true":
		return false // it waits once it is committed: see settle
	}
	time := m.waitUntil(at, q.Topic, q.ID)
	if !strings.HasPrefix(q.Topic, topology.RetryPrefix) {
		s.recall = base64.URLEncoding.EncodeToString([]byte(strings.Join([]string{"v1", q.Topic, q.Group, time,
			string(m.prop(wire.PropUniqueKey))}, " ")))
	}
	c.enterAt(s, topology.TimerTopic, 0, m)
	return true
}

// waitUntil makes a message one that waits for its time in topology.TimerTopic, and gives that as
// it says it.
func (m *content) waitUntil(at core.Stamp, topic string, queue int) string {
	setAside(m, topic, queue)
	time := strconv.FormatInt(int64(at), 10)
	m.props = wire.AppendProp(m.props, wire.PropTimerOut, time)
	m.expires = at
	return time
}

// due routes a message whose time has come.
func (f *Front) due(fw core.Forward, done func(error)) {
	f.offsets.current(func(err error) {
		if err != nil {
			done(err)
			return
		}
		m := &content{}
		m.read(nil, &fw.Record, nil)
		topic := m.prop(wire.PropRealTopic)
		switch {
		case f.recalled(string(m.prop(wire.PropUniqueKey)), string(topic)):
			done(nil) // the call stays known: what a queue gives up may come here again
		case f.view.Topic(topic) != nil:
			f.deliverDue(&fw, m, done)
		default: // this node may not know the topic yet
			f.core.Cluster().Sync(func(err error) {
				if err != nil {
					done(err)
					return
				}
				f.deliverDue(&fw, m, done)
			})
		}
	})
}

var errNoBroker = core.Fail("deliver", core.NoLeader, "no broker of the topic is available")

// deliverDue stores a message of the timer queue in its topic, or drops it if the topic was deleted.
func (f *Front) deliverDue(fw *core.Forward, m *content, done func(error)) {
	topic := m.prop(wire.PropRealTopic)
	t := f.view.Topic(topic)
	if t == nil {
		f.o.Log.Warn("dropped delayed message for deleted topic", "topic", string(topic))
		done(nil)
		return
	}
	id, _ := wire.ParseInt(m.prop(wire.PropRealQueue))
	group := strings.Split(strings.TrimPrefix(fw.Stream.Name, topology.Prefix), "/")[1]
	var target *core.Stream
	if q := f.reachable(t, group, int(id)); q != nil {
		target = q.Stream.Load()
	}
	if target == nil {
		done(f.forwarder.Unroutable(fw, "topic "+t.Name, errNoBroker))
		return
	}
	props := wire.WithoutProps(nil, m.props, wire.PropTimerEnqueue, wire.PropTimerDequeue)
	props = wire.AppendProp(props, wire.PropTimerEnqueue, strconv.FormatInt(int64(fw.Record.Stamp), 10))
	props = wire.AppendProp(props, wire.PropTimerDequeue, strconv.FormatInt(int64(f.clock().Wall), 10))
	if len(props) <= wire.PropsBytesMax { // otherwise, clients could not read any property
		m.props = props
	}
	f.forwarder.Send(fw, []forward.Target{{Stream: target, Record: m.record(&slab{})[0]}}, done)
}

// reachable returns the queue for a message that was sent to queue id of a broker. If that broker is down or no longer
// has the topic, it returns a queue of another one, preferably one that clients can use. It returns nil if all are down.
func (f *Front) reachable(t *topology.Topic, group string, id int) *topology.Queue {
	available := func(q *topology.Queue) bool {
		s := q.Stream.Load()
		return s != nil && !f.away(s) && (s.Leader != 0 || s.Policy.Election != core.ElectNone)
	}
	var other *topology.Queue
	for _, p := range t.Parts {
		if q := p.DeliveryQueue(id); p.Group == group && available(q) {
			return q
		}
		switch i := slices.IndexFunc(p.Queues[:max(min(p.Read, p.Write), 1)], available); {
		case i < 0:
		case p.Group == group: // the queues of a shared topic are on different nodes
			return p.Queues[i]
		case other == nil || p.ReadWrite() && !t.Part(other.Group).ReadWrite():
			other = p.Queues[i]
		}
	}
	return other
}

func recallKey(id string) []byte {
	return append(append([]byte(recallGroup), offsetSeparator), id...)
}

// recallOf is how a message's recall is known by its topic too.
func recallOf(id, topic string) string { return id + string(rune(offsetSeparator)) + topic }

// recalled says whether a message was called back. Call it from offsets.current.
func (f *Front) recalled(id, topic string) bool {
	f.offsets.mu.Lock()
	defer f.offsets.mu.Unlock()
	all := f.offsets.at[recallGroup]
	if _, ok := all[recallOf(id, topic)]; ok {
		return true
	}
	if _, ok := all[id]; !ok {
		return false
	}
	for known := range all { // of another topic, or by a node that names none
		if strings.HasPrefix(known, recallOf(id, "")) {
			return false
		}
	}
	return true
}

// recallSample is how many stored keys each recall inspects. It adds two, so few expired ones remain.
const recallSample = 16

// expiredRecalls returns tombstones for a random sample of the recalls whose messages were due an hour ago.
func (f *Front) expiredRecalls(now core.Now) (tombstones []core.Record) {
	f.offsets.mu.Lock()
	defer f.offsets.mu.Unlock()
	all, cutoff, left := f.offsets.at[recallGroup], int64(now.Cutoff(3600_000)), recallSample
	for key, due := range all {
		if due < cutoff {
			// The key without a topic must not remain alone, because it would then apply to all topics.
			if id, _, hasTopic := strings.Cut(key, string(rune(offsetSeparator))); hasTopic && all[id] < cutoff {
				tombstones = append(tombstones, core.Record{Stamp: -1, Key: recallKey(id)})
			}
			tombstones = append(tombstones, core.Record{Stamp: -1, Key: recallKey(key)})
		}
		left--
		if left == 0 {
			break
		}
	}
	return tombstones
}

// recall takes code 370: a message that waits for its time is not to be delivered.
func (c *Conn) recall(now core.Now) {
	topic := c.Cmd.Str("topic")
	t := c.f.view.Topic([]byte(topic))
	if t == nil {
		c.FailAfterSync(wire.TopicNotExist, "recall failed, the topic["+topic+"] not exist")
		return
	}
	raw, err := base64.URLEncoding.DecodeString(c.Cmd.Str("recallHandle"))
	h := strings.Split(string(raw), " ") // v1, topic, broker, time, unique key
	if err != nil || len(h) < 5 || h[0] != "v1" {
		c.Fail(wire.IllegalOperation, "recall handle is invalid")
		return
	}
	at, _ := wire.ParseInt([]byte(h[3]))
	switch left := core.Stamp(at) - now.Wall; {
	case h[1] != topic:
		c.Fail(wire.IllegalOperation, "recall failed, topic not match")
		return
	case t.Part(h[2]) == nil:
		c.Fail(wire.IllegalOperation, "recall failed, broker service not available")
		return
	case left <= 0 || int64(left) >= c.f.view.Group(h[2]).Settings.TimerMaxMs:
		c.Fail(wire.IllegalOperation, "recall failed, timestamp invalid")
		return
	}
	rs := c.f.expiredRecalls(now)
	for _, id := range []string{recallOf(h[4], topic), h[4]} {
		rs = append(rs, core.Record{Stamp: -1, Key: recallKey(id), Value: binary.BigEndian.AppendUint64(nil, uint64(at))})
	}
	a := c.Ask()
	c.f.offsets.append(core.Append{Records: rs, To: told{func(err error) {
		c.Locked(func(core.Now) {
			if err != nil || a.Oneway {
				c.Outcome(a, err)
				return
			}
			w := c.AnswerTo(a, wire.Success, "")
			w.Str("msgId", h[4])
			w.Str("MSG_REGION", c.f.o.Region)
			c.End()
		})
	}}})
}
