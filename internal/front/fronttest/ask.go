package fronttest

import (
	"strings"

	"trine/internal/core"
)

type answerer struct {
	prefix string
	answer func(s *core.Stream, body []byte, done func([]byte, error))
}

// OnAsk names who answers questions about streams below prefix.
func (b *Broker) OnAsk(prefix string, answer func(s *core.Stream, body []byte, done func([]byte, error))) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.answers = append(b.answers, answerer{prefix, answer})
}

// Ask asks whoever named the longest prefix of the stream's name.
func (l logs) Ask(q core.Question, done func([]byte, error)) {
	b := l.b
	reply := func(body []byte, err error) {
		b.post(func() { b.callFor(q.Stream, func() { done(body, err) }) })
	}
	b.post(func() {
		at, err := b.present("ask", q.Stream, 0, false)
		if err == nil && len(q.Body) > core.QuestionMax {
			err = failed("ask", at.stream.Name, core.TooLarge, "")
		}
		if err != nil {
			b.callFor(q.Stream, func() { done(nil, err) })
			return
		}
		s, best := *at.stream, (*answerer)(nil)
		for i := range b.answers {
			a := &b.answers[i]
			if strings.HasPrefix(s.Name, a.prefix) && (best == nil || len(a.prefix) > len(best.prefix)) {
				best = a
			}
		}
		if best == nil {
			b.callFor(q.Stream, func() { done(nil, failed("ask", s.Name, core.Unavailable, "this node is still starting")) })
			return
		}
		answer := best.answer
		b.callFor(q.Stream, func() { answer(&s, q.Body, reply) })
	})
}
