package sim

import (
	"trine/internal/core"
	"trine/internal/core/shard/request"
)

const nothingMore = "no more"

// getter asks for one message at a time, and keeps what it was told.
type getter struct{ told []string }

// Lent takes messages.
func (g *getter) Lent(ls []core.Lend) {
	for i := range ls {
		g.told = append(g.told, string(ls[i].Record.Value))
	}
}

// Drained says that there is nothing more to come.
func (g *getter) Drained(core.ConsumerID, int64) { g.told = append(g.told, nothingMore) }

// Ended says that the queue is gone.
func (g *getter) Ended(core.ConsumerID, error) { g.told = append(g.told, "ended") }

// get asks a queue for one message over an attachment of its own, as a client does that does not
// consume. It gives that message or nothingMore; not ok: the queue did not answer in time.
func get(w *World, n *Node, st core.StreamID, id core.ConsumerID, settled bool) (told string, ok bool) {
	g := &getter{}
	n.Ask(&request.Attach{Args: &core.Attach{Stream: st, Consumer: id, Aside: true, Settled: settled}, Holder: g,
		Done: func(err error) {
			if err != nil {
				g.told = append(g.told, err.Error())
				return
			}
			n.Ask(&request.Credit{Args: &core.Credit{Stream: st, Consumer: id, Messages: 1, Drain: true}})
		}})
	ok = w.Until(3*core.Second, func() bool { return len(g.told) > 0 && g.told[len(g.told)-1] == nothingMore })
	if len(g.told) == 0 {
		return "nothing", ok
	}
	return g.told[0], ok
}
