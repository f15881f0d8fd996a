package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestHandOverDeliversAutoAckedMessagesOnce stops a queue's leader in order while messages come that
// count as accepted when they are lent. Their consumer on another node gets each, and none twice.
func TestHandOverDeliversAutoAckedMessagesOnce(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach)} {
		for _, pause := range []core.Time{50, 120, 200, 280, 450} {
			w, st := withQueue(t, p, 1, 2, 3)
			c := &consumer{w: w, n: w.Nodes[1], st: st.ID, id: 1, got: map[string]int{}}
			c.n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: c.id, Messages: -1, Bytes: 1 << 30,
				Settled: true}, Holder: c, Done: func(error) {}})
			w.Run(10 * core.Millisecond)
			const most = 4000
			for i := range most {
				w.Nodes[2].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{},
					Records: []core.Record{{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
				if i%20 == 19 {
					w.Run(pause * core.Microsecond)
				}
				if i == most/2 {
					w.Nodes[0].Ask(&request.Stop{Done: func(error) {}})
				}
			}
			w.Run(2 * core.Second)
			twice := 0
			for _, k := range c.got {
				twice += k - 1
			}
			if led := c.n.Streams["q"].Leader; led == 1 || len(c.got) != most || twice > 0 {
				t.Errorf("%s, %d µs: led by node %d its consumer got %d of %d, and %d again", p.Mode(), pause, led,
					len(c.got), most, twice)
			}
		}
	}
}

// TestIdleStreamsAreHandedOverAtOnce: a node that stops waits for no stream that nobody used for a while, and
// the next leader is known before it ends.
func TestIdleStreamsAreHandedOverAtOnce(t *testing.T) {
	t.Parallel()
	for rest := 900 * core.Millisecond; rest < 3*core.Second; rest += 130 * core.Millisecond {
		w := start(t, 1, 3)
		var all []string
		for i := range 12 {
			st := define(t, w, w.Nodes[0], core.Definition{Name: fmt.Sprint("s", i), Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}})
			if err := serves(w, w.Nodes[0], st, 5*core.Second); err != nil {
				t.Fatal(err)
			}
			all = append(all, st.Name)
			w.Run(30 * core.Millisecond)
		}
		w.Run(rest)
		began, ended := w.Now(), core.Time(0)
		w.Nodes[0].Ask(&request.Stop{Done: func(error) { ended = w.Now() }})
		w.Until(5*core.Second, func() bool { return ended != 0 })
		if took := ended - began; ended == 0 || took > 200*core.Millisecond {
			t.Errorf("after %d ms of rest it took %d ms", rest/core.Millisecond, took/core.Millisecond)
		}
		w.Run(100 * core.Millisecond)
		for _, name := range all {
			if l := w.Nodes[1].Streams[name].Leader; l < 2 {
				t.Errorf("after %d ms of rest stream %s is led by node %d", rest/core.Millisecond, name, l)
			}
		}
	}
}
