package model

import (
	"trine/internal/core"
	"trine/internal/util/memory"
)

const (
	// copyBytesMax is the size up to which the copies of one Flush for several queues are charged in full. The node
	// creates further copies gradually, and counts them itself.
	copyBytesMax = 4 << 20

	// sharedChargeMin is a connection's limit of unstored bytes. A wide fanout must throttle its publisher even if the
	// bodies are small.
	sharedChargeMin = 1 << 20

	groupOverhead = 512 // the memory of an append without its records, here and in the core
)

// sharedCharge counts the bodies of one Flush once, until the last of its groups has a result or is set aside.
type sharedCharge struct{ bytes, groups int }

// chargeOpenGroups charges the appends that are about to be submitted to the connection.
func (c *Client) chargeOpenGroups() {
	b, total := &c.batch, 0
	for _, g := range b.open {
		g.owed = g.bytes - g.aside.bytes
		total += g.owed
	}
	if b.bodyBytes > 0 && total > b.bodyBytes+copyBytesMax {
		shared := &sharedCharge{bytes: max(b.bodyBytes, sharedChargeMin)}
		total = shared.bytes
		for _, g := range b.open {
			if g.owed > 0 {
				g.owed, g.shared = groupOverhead+g.messages*core.EntryOverhead, shared
				shared.groups++
				total += g.owed
			}
		}
	}
	c.charge(total)
}

// uncharge takes back what a group has charged to its connection.
func (c *Client) uncharge(g *group) {
	size := g.owed
	if shared := g.shared; shared != nil {
		shared.groups--
		if shared.groups == 0 {
			size += shared.bytes
		}
	}
	g.owed, g.shared = 0, nil
	c.charge(-size)
}

func (c *Client) charge(size int) {
	c.batch.owed += size
	if c.batch.orphaned {
		c.broker.Budget().Account().Add(memory.Requests, size)
	} else {
		c.wire.Owe(size)
	}
}

// orphanAppends keeps the pending appends in the node's account after their socket has closed.
func (c *Client) orphanAppends() {
	owed := c.batch.owed
	c.charge(-owed)
	c.batch.orphaned = true
	c.charge(owed)
}
