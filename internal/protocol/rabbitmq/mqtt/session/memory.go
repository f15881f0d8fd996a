package session

// Memory counts the outboxes of all partitions that one node leads. It affects only which requests a leader accepts.
type Memory interface {
	// Add counts n more bytes, or fewer if n is negative.
	Add(n int)
	// Usage returns the counted bytes and their limit.
	Usage() (used, limit int)
}

// outboxesFull reports whether new messages of the given size must wait. At the node's limit, a partition can still use
// an equal share of it, so that a few blocked publishers do not stop all others.
func (m *Machine) outboxesFull(size int) bool {
	if m.outboxBytes >= OutboxBytesMax {
		return true
	}
	if m.Memory == nil || size == 0 {
		return false
	}
	used, limit := m.Memory.Usage()
	return used >= limit && m.outboxBytes+size > limit/Partitions
}

func outboxSize(messages []Message) (size int) {
	for i := range messages {
		size += messages[i].outboxSize()
	}
	return size
}

func (m *Machine) countOutbox(n int) {
	m.outboxBytes += n
	if m.leading {
		m.Memory.Add(n)
	}
}

// setLeading starts or stops counting in Memory. A machine that never leads may be discarded without notice.
func (m *Machine) setLeading(leading bool) {
	if m.Memory == nil || leading == m.leading {
		return
	}
	m.leading = leading
	if leading {
		m.Memory.Add(m.outboxBytes)
	} else {
		m.Memory.Add(-m.outboxBytes)
	}
}
