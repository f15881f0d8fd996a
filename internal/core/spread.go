package core

// TopicOf returns "NAME/" for a log named "NAME/NUMBER", which is one partition of a topic, and "" for every other stream.
func TopicOf(d *Definition) string {
	topic := d.Name
	for topic != "" && '0' <= topic[len(topic)-1] && topic[len(topic)-1] <= '9' {
		topic = topic[:len(topic)-1]
	}
	if d.Queue != nil || topic == d.Name || topic == "" || topic[len(topic)-1] != '/' {
		return ""
	}
	return topic
}

// Spread counts the replicas and the preferred leaders of one topic on each node. The zero value stands for a stream
// without a topic: it has no counts, and Add does nothing.
type Spread struct{ Replicas, Leaders map[NodeID]int }

// Add counts one partition n times. at lists its nodes, the preferred leader first.
func (s Spread) Add(at []NodeID, n int) {
	if s.Replicas == nil || len(at) == 0 {
		return
	}
	s.Leaders[at[0]] += n
	for _, id := range at {
		s.Replicas[id] += n
	}
}

// Spreads caches the spread of topics during one command or plan.
type Spreads map[string]Spread

// Of returns the spread of a stream's topic, which it gets from source the first time.
func (all Spreads) Of(d *Definition, source interface{ Spread(topic string) Spread }) Spread {
	topic := TopicOf(d)
	s, known := all[topic]
	if !known && topic != "" {
		s = source.Spread(topic)
		all[topic] = s
	}
	return s
}
