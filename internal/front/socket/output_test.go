package socket

import (
	"testing"

	"trine/internal/core"
)

// TestLentMemoryGoesBackOnceItIsSent: not before, and not what was lent since.
func TestLentMemoryGoesBackOnceItIsSent(t *testing.T) {
	var o Output
	back := ""
	lend := func(name string) {
		o.Share([]byte(name))
		o.Lent(&core.Lent{Back: []func(){func() { back += name }}})
	}
	o.Lent(nil) // an answer from memory that is nobody's
	lend("a")
	lend("b")
	parts, _ := o.Take(nil, nil)
	lend("c")
	if back != "" {
		t.Fatalf("%s went back before it was sent", back)
	}
	if o.Sent(parts); back != "ab" || parts[0] != nil {
		t.Fatalf("once a and b are sent, %q goes back", back)
	}
	parts, _ = o.Take(parts[:0], nil)
	if o.Sent(parts); back != "abc" {
		t.Fatalf("in the end %q went back", back)
	}
}
