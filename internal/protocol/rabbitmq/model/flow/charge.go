package flow

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/util/memory"
)

const (
	// copyBytesMax is the size up to which the copies of one batch for several queues are charged in full. The node
	// creates further copies gradually, and counts them itself.
	copyBytesMax = 4 << 20

	// sharedChargeMin is a connection's limit of unstored bytes. A wide fanout must throttle its publisher even if the
	// bodies are small.
	sharedChargeMin = 1 << 20

	groupOverhead = 512 // the memory of an append without its records, here and in the core
)

// charges tracks the memory of a connection's unstored messages.
type charges struct {
	groups    []groupCharge // indexed by token
	bodyBytes int           // of the messages since the last ChargeBatch, each counted once
	owed      int           // the sum of what is charged to the connection
	orphaned  bool          // the socket has closed
}

// groupCharge is the memory of one append. It is zero unless the append awaits its result.
type groupCharge struct {
	owed   int // charged to the connection, in addition to shared
	shared *sharedCharge
	aside  asidePart
}

// sharedCharge counts the bodies of one batch once, until the last of its groups has a result or is set aside.
type sharedCharge struct{ bytes, groups int }

// asidePart is the part of a group that is set aside.
type asidePart struct {
	records int // of Group.Records
	bytes   int // of Group.Bytes
	charge  int // to the queue's limit
}

// of returns a group's charge. The pointer is valid until the next call.
func (cs *charges) of(g *batch.Group) *groupCharge {
	for uint64(len(cs.groups)) <= g.Token {
		cs.groups = append(cs.groups, groupCharge{})
	}
	return &cs.groups[g.Token]
}

// ChargeBatch charges the open appends to the connection. Call it whenever the batch is submitted, even if it is empty.
func (c *Conn) ChargeBatch() {
	if len(c.batch.Open()) > 0 {
		c.chargeOpenGroups()
	}
	c.charges.bodyBytes = 0
}

func (c *Conn) chargeOpenGroups() {
	bodyBytes, total := c.charges.bodyBytes, 0
	for _, g := range c.batch.Open() {
		charge := c.charges.of(g)
		charge.owed = g.Bytes - charge.aside.bytes
		total += charge.owed
	}
	if bodyBytes > 0 && total > bodyBytes+copyBytesMax {
		shared := &sharedCharge{bytes: max(bodyBytes, sharedChargeMin)}
		total = shared.bytes
		for _, g := range c.batch.Open() {
			if charge := c.charges.of(g); charge.owed > 0 {
				charge.owed, charge.shared = groupOverhead+g.Messages*core.EntryOverhead, shared
				shared.groups++
				total += charge.owed
			}
		}
	}
	c.charge(total)
	c.watchStalls()
}

// uncharge takes back what a group has charged to its connection.
func (c *Conn) uncharge(g *batch.Group) {
	charge := c.charges.of(g)
	size := charge.owed
	if shared := charge.shared; shared != nil {
		shared.groups--
		if shared.groups == 0 {
			size += shared.bytes
		}
	}
	charge.owed, charge.shared = 0, nil
	c.charge(-size)
}

func (c *Conn) charge(size int) {
	c.charges.owed += size
	if c.charges.orphaned {
		c.node.account.Add(memory.Requests, size)
	} else {
		c.wire.Owe(size)
	}
}

// orphanAppends keeps the pending appends in the node's account after their socket has closed.
func (c *Conn) orphanAppends() {
	owed := c.charges.owed
	c.charge(-owed)
	c.charges.orphaned = true
	c.charge(owed)
}
