package mqtt

import (
	"bytes"
	"runtime"
	"testing"
	"weak"

	"trine/internal/front/socket"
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

func TestPipelinedLargeMessagesArriveIntact(t *testing.T) {
	n := startLaggingNode(t)
	subscriber, publisher := n.connect("subscriber"), n.connect("publisher")
	subscriber.send(0x82, "\x00\x01"+prefixed("t")+"\x00")
	subscriber.expect("\x90\x03\x00\x01\x00")
	var packets []byte
	for i, size := range []int{200_000, 10, 70_000, 20_000, 1_200_000, 10} {
		packets = (&wire.Publish{Topic: "t", Payload: bytes.Repeat([]byte{byte('a' + i)}, size)}).Append(wire.V311, packets)
	}
	_, err := publisher.Write(packets)
	n.must(err)
	subscriber.expect(string(packets))
}

func TestBlockedConnectionReleasesPreallocatedInput(t *testing.T) {
	const arrived = 300_000
	c := &conn{wire: socket.NewSocketless(socket.Info{}, nil), stage: loggingIn, held: true, stalledAt: 1,
		input: make([]byte, arrived, 1<<20)}
	c.reportBacklog(1)
	if len(c.input) != arrived || cap(c.input) > 2*arrived {
		t.Errorf("kept %d bytes in a buffer of %d, want only the %d that have arrived", len(c.input), cap(c.input), arrived)
	}
}
