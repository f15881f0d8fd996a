package core

import (
	"fmt"

	"trine/internal/core/wire"
)

// UnansweredPrefix is the common prefix of the results of UnansweredKey.
const UnansweredPrefix = "cluster/unanswered/"

// UnansweredKey returns the metadata entry in which a node's process stores its Unanswered, while there is one.
func UnansweredKey(id NodeID) string { return fmt.Sprint(UnansweredPrefix, id) }

// Unanswered describes the addresses that a node advertises to clients, and to which it cannot connect.
type Unanswered struct {
	Node      NodeID
	Addresses []string
	// Confirmed is set if the host has answered on some port. Otherwise, the node may just have no route to it.
	Confirmed bool
	// Streams, if not empty, is the name prefix of the streams whose clients could not reach this node as their leader,
	// although they reach other nodes. Rebalancing gives it none of these leaderships.
	Streams string
}

// Fields encodes or decodes u.
func (u *Unanswered) Fields(c *wire.Coder) {
	wire.Int(c, 1, &u.Node)
	wire.List(c, 2, &u.Addresses, func(a *string, c *wire.Coder) { c.Text(1, a) })
	c.Flag(3, &u.Confirmed)
	c.Text(4, &u.Streams)
}

// DecodeUnanswered reads the value of an UnansweredKey. It returns the zero value if that is absent or invalid.
func DecodeUnanswered(value []byte) Unanswered {
	var u Unanswered
	if wire.Decode(value, u.Fields) != nil {
		return Unanswered{}
	}
	return u
}
