package pop

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/topology"
)

// TestWhoAcknowledgesWhatNobodyTookIsNotRemembered: a client may do so under any number of names.
func TestWhoAcknowledgesWhatNobodyTookIsNotRemembered(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	s := New(b, topology.NewView(b, topology.GroupConf{}, 0), struct{ Host }{}, Options{})
	q := &topology.Queue{}
	q.Stream.Store(&core.Stream{ID: 7})
	for i := range 10 {
		if k := s.key(fmt.Sprint("group ", i), q); k.Stream != 7 {
			t.Fatal(k)
		}
	}
	if len(s.counters) > 0 {
		t.Errorf("%d groups are remembered", len(s.counters))
	}
}
