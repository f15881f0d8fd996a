package dispatch

// Estimates of what the parts of the index take in memory, in bytes. BenchmarkLoad compares them with the heap.
const (
	topicBytes        = 230
	entryBytes        = 6
	cursorBytes       = 128
	subscriptionBytes = 160
)

// Size returns an estimate of the machine's memory in bytes.
func (m *Machine) Size() int64 {
	return int64(len(m.topics))*topicBytes + m.entries*entryBytes + m.cursors*cursorBytes +
		int64(m.subscriptions)*subscriptionBytes
}
