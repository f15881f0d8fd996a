package core

// Condition is a condition on something other than one document. It applies to the Key of a Change with Check.
type Condition struct {
	// Stream makes Key the name of a stream. Otherwise, Key is a prefix of documents.
	Stream bool

	// Exactly Count documents have the prefix, and none of them has a revision above Newest.
	Count  int
	Newest Revision

	ID       StreamID    // of the stream, or 0 if it must not exist
	Settings *Alteration // the result of Stream.Settings, or nil if they may have changed
	Changing bool        // compared with Stream.Changing if there are Settings
}

// Settings returns the fields that an alteration can change, except for the role. At has the nodes of the replicas after
// any move in progress. Unlike Revision, the result does not depend on the leader or on which replicas are in sync.
func (s *Stream) Settings() *Alteration {
	a := &Alteration{Policy: &s.Policy, Keep: &s.Keep, Queue: s.Queue, Labels: s.Labels, At: s.To}
	for i := 0; len(s.To) == 0 && i < len(s.Members); i++ {
		a.At = append(a.At, s.Members[i].Node)
	}
	return a
}
