package model

// pipeline describes the messages that a client has published or settled since the last call of Pipeline.
type pipeline struct {
	received  int
	publisher *Publisher // of the last message, or nil if that was a settlement
	unsettled int        // after the last settlement
}

// CountSettlement records that the client has settled a single delivery, and still has the given number of unsettled
// deliveries on that channel.
func (c *Client) CountSettlement(unsettled int) {
	c.pipeline = pipeline{received: c.pipeline.received + 1, unsettled: unsettled}
}

// Pipeline implements socket.Coalescer.
func (c *Client) Pipeline() (received, inFlight int) {
	p := c.pipeline
	c.pipeline = pipeline{}
	if p.publisher != nil {
		return p.received, p.publisher.Unconfirmed()
	}
	return p.received, p.unsettled + p.received
}
