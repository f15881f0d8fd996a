package mqtt

import (
	"runtime"
	"testing"
	"weak"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

func TestStartOfTheNextPacketDoesNotKeepALargeBuffer(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		c := n.open("camera")
		packet := (&wire.Publish{Topic: "t", Payload: make([]byte, 1<<20), QoS: 1, PacketID: 1}).Append(wire.V5, nil)
		last := len(packet) - 1
		c.send(packet[:last])
		var buffer weak.Pointer[byte]
		c.peer.locked(func() { buffer = weak.Make(&c.peer.input[0]) })
		c.send([]byte{packet[last], packet[0]})
		runtime.GC()
		n.expect("the buffer was freed", buffer.Value() == nil, true)
		n.expect("remaining input", c.peer.input, packet[:1])
	})
}
