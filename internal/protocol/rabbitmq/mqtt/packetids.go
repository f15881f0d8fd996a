package mqtt

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// packetIDWait is how long a message that cannot use another packet ID waits for the client to free its own.
const packetIDWait = 10 * core.Second

// awaitedID is the packet ID for which the next message waits.
type awaitedID struct {
	packetID uint16 // 0 if there is none
	deadline core.Time
}

func (o *outbound) uses(packetID uint16) bool {
	_, sent := o.inFlight[packetID]
	return sent || slices.Contains(o.released, packetID)
}

// assignPacketID reports whether the client can take a message with QoS 1 or 2 now.
//
// The message's own packet ID is still in use if the client has omitted an acknowledgment. The message then gets
// another ID, unless it is fixed because a redelivery with a different one would be a duplicate with QoS 2.
func (c *conn) assignPacketID(p *wire.Publish, fixed bool) bool {
	o := &c.outbound
	used := len(o.inFlight) + len(o.released)
	switch {
	case used >= int(c.window):
		return false
	case !o.uses(p.PacketID):
		o.awaited = awaitedID{}
		return true
	case used >= sharedIDs: // the client is only slow, and no ID may be free
		return false
	case fixed:
		if o.awaited.packetID != p.PacketID {
			o.awaited = awaitedID{p.PacketID, c.wire.Now().Mono + packetIDWait}
			c.wire.TickAt(o.awaited.deadline)
		}
		return false
	}
	for o.uses(p.PacketID) { // the preceding IDs are the last that other messages will need
		p.PacketID = precedingID(p.PacketID)
	}
	return true
}

// precedingID returns the previous packet ID in the range of the session's queue, or in that of the groups.
func precedingID(packetID uint16) uint16 {
	switch packetID {
	case 1:
		return sessionIDs
	case sessionIDs + 1:
		return sessionIDs + sharedIDs
	}
	return packetID - 1
}

// expireAwaitedID closes the connection if a message has waited too long for its packet ID. The session's next
// connection repeats the packet that the client has not acknowledged. It returns when to call it again, or 0.
func (c *conn) expireAwaitedID(now core.Time) core.Time {
	o := &c.outbound
	awaited := o.awaited
	if awaited.packetID == 0 || now < awaited.deadline {
		return awaited.deadline
	}
	o.awaited = awaitedID{}
	if o.uses(awaited.packetID) {
		c.close(wire.ImplementationSpecificError,
			fmt.Sprintf("the client has not acknowledged packet ID %d, which the next message needs", awaited.packetID))
	}
	return 0
}
