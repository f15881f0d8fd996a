package node

import (
	"bytes"
	"net"
	"testing"
	"time"

	"trine/internal/core"
	wire "trine/internal/peerwire"
)

// The loss of real packets is tested in tests/failure/faults.

func TestBothEndsCountTheSameBytes(t *testing.T) {
	for _, secret := range []string{"", "a secret of two nodes"} {
		a, b := pairOffering(t, 2, 2, secret)
		data := make([]byte, 2*largeBuffer+10)
		sendAppends(a.onlyLink(t), 4, data)
		expectAppends(t, b, 1, 4, data)
		for i, sender := range a.onlyLink(t).lanes[1:] {
			receiver := b.onlyLink(t).lanes[1+i]
			if written, read := sender.bytesWritten.Load(), receiver.bytesRead.Load(); written == 0 || written != read {
				t.Errorf("bulk connection %d: %d bytes written, %d read", i, written, read)
			}
			eventually(t, "the receiver waits for more", receiver.reading.Load, b)
		}
	}
}

func TestResetLinkReturnsAfterItsPause(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const pause = 300 * time.Millisecond
		a, b := pairOffering(t, 2, 2, "a secret of two nodes")
		for i, m := range []*member{a, b} {
			began := time.Now()
			m.onlyLink(t).reset(pause)
			eventually(t, "the link is up again", func() bool {
				return a.script.count("up 2") == i+2 && b.script.count("up 1") == i+2
			}, a, b)
			if took := time.Since(began); took < pause {
				t.Errorf("node %d accepted a link after %v, during a pause of %v", m.self.Node, took, pause)
			}
		}
		data := bytes.Repeat([]byte{7}, 2*largeBuffer+10) // no byte of the probes is left on the connections
		sendAppends(a.onlyLink(t), 4, data)
		expectAppends(t, b, 1, 4, data)
	})
}

func TestPathCheckNeedsNoSecretAndRevealsNothing(t *testing.T) {
	a, _ := pairOffering(t, 1, 1, "a secret of two nodes")
	if err := CheckPath(t.Context(), a.Address()); err != nil {
		t.Error(err)
	}
	eventually(t, "the first check has ended", func() bool { return a.pathChecks.Load() == 0 })
	for i := range pathChecksMax + 1 {
		c, err := net.Dial("tcp", a.Address())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.Write(wire.AppendHello(nil, pathCheckHello()))
		answer, err := readHello(c)
		if err != nil || answer.Cluster != 0 || answer.Peer != (core.Peer{}) || answer.Address != "" {
			t.Fatalf("answer %+v, error %v", answer, err)
		}
		if accepted := answer.Refusal == wire.Accepted; accepted != (i < pathChecksMax) {
			t.Errorf("check %d of at most %d: %v", i+1, pathChecksMax, answer.Refusal)
		}
	}
}
