package mqtt

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"slices"
	"testing"
	"time"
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

// startedNode reports all input as delayed, as a node does just after its start. It lets the input pass once sent is closed.
type startedNode struct{ sent chan struct{} }

func (n startedNode) AwaitMetadata(<-chan struct{}) bool { <-n.sent; return true }
func (startedNode) Interruptions() uint32                { return 0 }
func (startedNode) Begin()                               {}
func (startedNode) Later(func()) bool                    { return false }
func (startedNode) End(func()) bool                      { return false }

func TestMessageThatFollowsConnectArrivesFromAClientThatHasClosedItsSide(t *testing.T) {
	n := startLaggingNode(t)
	subscriber := n.connect("subscriber")
	subscriber.send(0x82, "\x00\x01"+prefixed("t")+"\x00")
	subscriber.expect("\x90\x03\x00\x01\x00")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	n.must(err)
	node := startedNode{make(chan struct{})}
	defer socket.Serve(l, socket.Options{Name: "mqtt", Open: n.server.Open, Log: quiet, Work: node}).Shutdown(context.Background())

	sensor, err := net.Dial("tcp", l.Addr().String())
	n.must(err)
	defer sensor.Close()
	message := (&wire.Publish{Topic: "t", Payload: []byte("21.5")}).Append(wire.V311, nil)
	connect := &wire.Connect{Version: wire.V311, ClientID: "sensor", CleanStart: true}
	sent := time.Now()
	_, err = sensor.Write(slices.Concat(connect.Append(nil), message, []byte{0xe0, 0}))
	n.must(errors.Join(err, sensor.(*net.TCPConn).CloseWrite()))
	close(node.sent)
	_, _ = io.ReadAll(sensor) // until the server has closed the connection
	if time.Since(sent) > time.Second/2 {
		t.Log("the machine stalled, so the input may be old")
		return
	}
	subscriber.expect(string(message))
}
