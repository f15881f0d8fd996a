package sim

import "trine/internal/core"

// queuedMessage identifies a message by its queue and its value.
type queuedMessage struct {
	stream core.StreamID
	value  string
}

// deliveriesInFlight has the destination of each delivery that a leader has sent, and that no consumer has received yet.
// Such a message no longer belongs to its previous consumer, even if the destination fails before it arrives.
type deliveriesInFlight map[queuedMessage]core.NodeID

// observe records the deliveries in a message to a node.
func (d deliveriesInFlight) observe(to core.NodeID, m core.Message) {
	if sent, ok := m.(*core.Lends); ok {
		for i := range sent.Lends {
			d[queuedMessage{sent.Stream, string(sent.Lends[i].Record.Value)}] = to
		}
	}
}

// elsewhere reports whether a message is on its way to a node other than the given one.
func (d deliveriesInFlight) elsewhere(m queuedMessage, node core.NodeID) bool {
	to, ok := d[m]
	return ok && to != node
}
