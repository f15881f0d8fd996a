package sharing

import (
	"sync"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// allEnded reports an error where clients of a view's protocol have transactions open in its logs. Without the name under
// which they write, they could not end them: the messages would be rolled back after a while, whatever was decided.
func (b *Book) allEnded(vs []*View, done func(error)) {
	var open []*View
	var logs []*core.Stream
	for _, v := range vs {
		if i := interop.Find(v.With); i == nil || !i.Transactions {
			continue
		}
		for _, l := range v.Logs {
			if l.Stream != nil {
				open, logs = append(open, v), append(logs, l.Stream)
			}
		}
	}
	var mu sync.Mutex
	var first error
	left := len(logs) + 1
	told := func(err error) {
		mu.Lock()
		if first == nil {
			first = err
		}
		left--
		last := left == 0
		mu.Unlock()
		if last {
			done(first)
		}
	}
	for i, s := range logs {
		b.find(s, core.FindEnd, func(end core.Offset, err error) {
			if err != nil {
				told(err)
				return
			}
			b.find(s, core.FindStable, func(stable core.Offset, err error) {
				if err == nil && stable < end {
					v := open[i]
					err = &core.Error{Op: "unshare", Name: string(v.Owner) + "/" + v.Of, Kind: core.Conflict, Detail: string(v.With) +
						" clients have an open transaction on this topic and would be unable to complete it; stop those clients first"}
				}
				told(err)
			})
		})
	}
	told(nil)
}

func (b *Book) find(s *core.Stream, kind core.FindKind, done func(core.Offset, error)) {
	b.core.Log().Find(core.Find{Stream: s.ID, Kind: kind}, func(at core.Found, err error) { done(at.Offset, err) })
}
