package sim

import "trine/internal/core"

// queuedMessage identifies a message by its queue and its value.
type queuedMessage struct {
	stream core.StreamID
	value  string
}

// delivery is a message's destination, and the epoch of the leader that has sent it.
type delivery struct {
	to    core.NodeID
	epoch core.Epoch
}

// deliveriesInFlight has the deliveries that a leader has sent, and that no consumer has received yet.
type deliveriesInFlight map[queuedMessage]delivery

// observe records the deliveries in a message to a node.
func (d deliveriesInFlight) observe(to core.NodeID, m core.Message) {
	if sent, ok := m.(*core.Lends); ok {
		for i := range sent.Lends {
			d[queuedMessage{sent.Stream, string(sent.Lends[i].Record.Value)}] = delivery{to, sent.Epoch}
		}
	}
}

// supersede reports whether a later leader has sent a message to another node. It then no longer belongs to its previous
// consumer, even if that node fails before it arrives.
func (d deliveriesInFlight) supersede(m queuedMessage, previous delivery) bool {
	next := d[m]
	return next.epoch > previous.epoch && next.to != previous.to
}
