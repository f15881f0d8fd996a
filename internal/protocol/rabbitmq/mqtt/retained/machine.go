package retained

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	codec "trine/internal/core/wire"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/rabbitmq/mqtt/topictree"
)

// Limits bound the store. A message that makes it no larger is always accepted.
type Limits struct{ Messages, Bytes int64 }

// Machine implements statemachine.Machine. An event's What is a *Request with an empty key, and the reply is an *Answer
// or an error. Writes do not wait for each other. The key of a timer is the topic whose message expires.
type Machine struct {
	limits Limits
	topics topictree.Tree[entry]
	expiry map[string]*lifetime // of the topics that have one
	bytes  int64
	latest int64 // the Version of the last applied record

	// The writes that are not applied yet.
	writing     map[string]int // by topic
	addedTopics int64
	addedBytes  int64
}

type entry struct {
	offset core.Offset
	expiry *lifetime // nil if it does not expire
	size   int64
}

// lifetime is the period for which a message is kept.
type lifetime struct {
	since core.Stamp
	ms    int64
}

func (l *lifetime) expired(now core.Now) bool { return l != nil && now.Remaining(l.since, l.ms) == 0 }

// size returns what a message counts toward Limits.Bytes. A topic with many levels needs far more memory than its length.
func size(topic string, packet []byte) int64 {
	const usualLevels = 10
	return int64(len(packet) + max(strings.Count(topic, "/")-usualLevels, 0)*topictree.LevelBytes)
}

// retryDelay is the time before an expired message is looked at again, if it could not be deleted.
const retryDelay = core.Second

// New returns an empty Machine.
func New(limits Limits) *Machine {
	return &Machine{limits: limits, expiry: map[string]*lifetime{}, writing: map[string]int{}}
}

// Apply implements statemachine.Machine.
func (m *Machine) Apply(_ *record.Header, at core.Offset, r *core.Record) {
	topic := string(r.Key)
	old, _ := m.topics.Get(topic)
	m.latest, m.bytes = Version(at), m.bytes-old.size
	delete(m.expiry, topic)
	var v Value
	if codec.Decode(r.Value, v.Fields) != nil || len(v.Packet) == 0 {
		m.topics.Delete(topic)
		return
	}
	e := entry{offset: at, size: size(topic, v.Packet)}
	if v.Expires != 0 {
		e.expiry = &lifetime{since: r.Stamp, ms: int64(v.Expires - r.Stamp)}
		m.expiry[topic] = e.expiry
	}
	m.topics.Put(topic, e)
	m.bytes += e.size
}

// End implements statemachine.Machine.
func (*Machine) End(statemachine.Ending) {}

// Resign implements statemachine.Machine.
func (*Machine) Resign() {}

// Lead implements statemachine.Machine.
func (m *Machine) Lead(now core.Now, out *statemachine.Effects) {
	for topic := range m.expiry {
		m.scheduleExpiry(now, topic, 0, out)
	}
}

func (m *Machine) scheduleExpiry(now core.Now, topic string, least core.Time, out *statemachine.Effects) {
	if l := m.expiry[topic]; l != nil {
		l.since = now.Clamp(l.since)
		out.Wake(topic, max(now.After(now.Remaining(l.since, l.ms)), now.Mono+least))
	} else {
		out.Wake(topic, 0)
	}
}

// Step implements statemachine.Machine.
func (m *Machine) Step(now core.Now, e *statemachine.Event, out *statemachine.Effects) {
	r, isRequest := e.What.(*Request)
	switch {
	case !isRequest:
		if m.expiry[e.Key].expired(now) && m.writing[e.Key] == 0 {
			m.store(0, []Message{{Topic: e.Key}}, out)
		} else {
			m.scheduleExpiry(now, e.Key, retryDelay, out)
		}
	case len(r.Messages) > 0:
		m.store(e.ID, r.Messages, out)
	case r.Limit > 0:
		out.Reply(e.ID, m.search(now, r))
	default:
		answer := &Answer{Count: int64(m.topics.Len()), Bytes: m.bytes}
		out.Replies = append(out.Replies, statemachine.Reply{ID: e.ID, What: answer, Unproved: true})
	}
}

func (m *Machine) search(now core.Now, r *Request) *Answer {
	a := &Answer{Latest: m.latest}
	add := func(e entry) {
		if e.offset >= r.From && !e.expiry.expired(now) {
			a.Offsets = append(a.Offsets, uint64(e.offset))
		}
	}
	if r.Filter == "" {
		m.topics.Each(add)
	} else {
		m.topics.MatchFilter(r.Filter, add)
	}
	slices.Sort(a.Offsets)
	a.Matches = len(a.Offsets)
	a.Offsets = a.Offsets[:min(a.Matches, r.Limit, PageMax)]
	return a
}

// version returns the Version of a topic's message, or 0 if it has none.
func (m *Machine) version(topic string) int64 {
	if e, ok := m.topics.Get(topic); ok {
		return Version(e.offset)
	}
	return 0
}

var errConcurrent = core.Fail("store retained message", core.Conflict, "the topic's message is being replaced")

// store writes the messages that are not outdated and fit within the limits, and then replies.
func (m *Machine) store(id uint64, messages []Message, out *statemachine.Effects) {
	answer := &Answer{Versions: make([]uint64, len(messages))}
	for i := range messages {
		switch msg := &messages[i]; {
		case msg.Before == 0:
		case m.version(msg.Topic) >= msg.Before:
			answer.Versions[i] = uint64(max(msg.Before-1, 1))
		case m.writing[msg.Topic] > 0:
			out.Reply(id, errConcurrent)
			return
		}
	}
	var records []core.Record
	var accepted []int
	topicsBefore, bytesBefore := m.addedTopics, m.addedBytes
	for i := range messages {
		if answer.Versions[i] != 0 {
			continue
		}
		if r, ok := m.reserve(&messages[i]); ok {
			records, accepted = append(records, r), append(accepted, i)
		}
	}
	if len(records) == 0 {
		out.Reply(id, answer)
		return
	}
	topics, bytes := m.addedTopics-topicsBefore, m.addedBytes-bytesBefore
	out.Write(statemachine.Write{Records: records, Then: func(now core.Now, err error, out *statemachine.Effects) {
		m.addedTopics, m.addedBytes = m.addedTopics-topics, m.addedBytes-bytes
		for n, i := range accepted {
			topic := messages[i].Topic
			if m.writing[topic]--; m.writing[topic] == 0 {
				delete(m.writing, topic)
			}
			m.scheduleExpiry(now, topic, retryDelay, out)
			answer.Versions[i] = uint64(m.latest - int64(len(accepted)-1-n))
		}
		if err != nil {
			out.Reply(id, err)
		} else {
			out.Reply(id, answer)
		}
	}})
}

// reserve returns the record for a message and counts it as being written, unless it would exceed a limit.
func (m *Machine) reserve(msg *Message) (r core.Record, ok bool) {
	r = core.Record{Stamp: -1, Key: []byte(msg.Topic)}
	if len(msg.Packet) > 0 {
		old, exists := m.topics.Get(msg.Topic)
		isNew, growth := !exists && m.writing[msg.Topic] == 0, max(size(msg.Topic, msg.Packet)-old.size, 0)
		if isNew && int64(m.topics.Len())+m.addedTopics >= m.limits.Messages ||
			growth > 0 && m.bytes+m.addedBytes+growth > m.limits.Bytes {
			return r, false
		}
		if m.addedBytes += growth; isNew {
			m.addedTopics++
		}
		r.Value = codec.Append(nil, msg.Value.Fields)
	}
	m.writing[msg.Topic]++
	return r, true
}
