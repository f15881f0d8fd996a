package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/socket"
)

// tightWire is a wire on a node whose memory is about to become short.
type tightWire struct {
	socket.Wire
	held bool
}

func (w *tightWire) Near() bool    { return true }
func (w *tightWire) Stranger(bool) {}
func (w *tightWire) Hold(on bool)  { w.held = on }
func (w *tightWire) Now() core.Now { return core.Now{Mono: core.Second} }

// TestLargeProducersAreThrottledWhenMemoryIsShort, and those who send little are not.
func TestLargeProducersAreThrottledWhenMemoryIsShort(t *testing.T) {
	for _, one := range []struct {
		key  kmsg.Key
		size int
		want int32
	}{{kmsg.Produce, 1 << 20, 200}, {kmsg.Produce, 1000, 0}, {kmsg.Fetch, 1 << 20, 0}} {
		w := &tightWire{}
		f := &Front{}
		f.cfg.Later = func(core.Time, func()) {}
		c := &Conn{f: f, w: w}
		p := &producing{}
		c.charge(&request{c: c, key: one.key, size: one.size, response: p})
		if p.throttleMs != one.want || w.held != (one.want > 0) || (c.muted > 0) != w.held {
			t.Errorf("key %d, %d bytes: throttled for %d ms, held %v", one.key, one.size, p.throttleMs, w.held)
		}
	}
}
