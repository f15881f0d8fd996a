package stomp

import (
	"strings"
	"testing"
)

func TestLargeFrameIsReadDirectlyIfItsSizeIsKnown(t *testing.T) {
	const firstRead = 70_000
	for header, wantDirect := range map[string]bool{"content-length:300000": true, "other:1": false} {
		p := defaultNode(t).connect()
		frame := encode("SEND|destination:q|receipt:1|" + header + "||" + strings.Repeat("x", 300_000))
		rest := frame[firstRead:]
		var spare []byte
		p.feed(frame[:firstRead]).locked(func() { spare = p.conn.ReceiveBuffer() })
		if direct := len(spare) == len(rest); direct != wantDirect {
			t.Fatalf("%s: offered %d bytes for the remaining %d", header, len(spare), len(rest))
		}
		rest = append(spare[:0], rest...)
		p.feed(rest[:1])
		if want := firstRead + max(len(spare), 1); p.gathered != want {
			t.Errorf("%s: the budget counts %d bytes, want %d", header, p.gathered, want)
		}
		p.feed(rest[1:]).run().want("RECEIPT 1")
	}
}
