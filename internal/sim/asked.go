package sim

import (
	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// asked has a node's front end answer questions, in its own time.
func (n *Node) asked(qs []shard.Question) {
	for _, q := range qs {
		if n.answers == nil {
			continue
		}
		run := n.run
		b, err := n.answers(q)
		n.w.After(n.w.between(0, 5*core.Millisecond), func() {
			if n.run == run {
				n.Ask(&request.Answer{Args: &shard.Answered{Question: q, Body: b, Err: err}})
			}
		})
	}
}
