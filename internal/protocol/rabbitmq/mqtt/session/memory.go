package session

// Memory counts the outboxes or the wills of all partitions that one node leads. It affects only which
// requests a leader accepts.
type Memory interface {
	// Add counts n more bytes, or fewer if n is negative.
	Add(n int)
	// Usage returns the counted bytes and their limit.
	Usage() (used, limit int)
}

// exceeds reports whether a partition that has some bytes lacks the memory for more. At the node's limit, it can still
// use an equal share of it, so that a few clients do not stop all others.
func exceeds(memory Memory, has, more int) bool {
	if memory == nil || more == 0 {
		return false
	}
	used, limit := memory.Usage()
	return used >= limit && has+more > limit/Partitions
}

// outboxesFull reports whether new messages of the given size must wait.
func (m *Machine) outboxesFull(size int) bool {
	return m.outboxBytes >= OutboxBytesMax || exceeds(m.OutboxMemory, m.outboxBytes, size)
}

// willsFull reports whether the wills cannot grow by the given size, which may be negative.
func (m *Machine) willsFull(growth int) bool {
	return growth > 0 && (m.willBytes >= WillBytesMax || exceeds(m.WillMemory, m.willBytes, growth))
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
		m.OutboxMemory.Add(n)
	}
}

func (m *Machine) countWill(n int) {
	m.willBytes += n
	if m.leading {
		m.WillMemory.Add(n)
	}
}

// setLeading starts or stops counting in Memory. A machine that never leads may be discarded without notice.
func (m *Machine) setLeading(leading bool) {
	if m.OutboxMemory == nil || leading == m.leading {
		return
	}
	m.leading = leading
	if leading {
		m.OutboxMemory.Add(m.outboxBytes)
		m.WillMemory.Add(m.willBytes)
	} else {
		m.OutboxMemory.Add(-m.outboxBytes)
		m.WillMemory.Add(-m.willBytes)
	}
}
