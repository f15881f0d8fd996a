package model

import (
	"testing"

	"trine/internal/core"
)

func TestMessageWithoutAcknowledgmentStaysInItsQueueUntilItIsWritten(t *testing.T) {
	write := func(c *conn) { c.out.Take(nil, nil) }
	drain := func(c *conn) { c.call(func() { write(c); c.Drained(c.Now()) }) }
	detach := func(c *conn) { c.call(func() { c.cs.Detach(nil) }) }
	forceClose := func(c *conn) { c.call(func() { c.Close(nil) }) }
	disconnect := func(c *conn) { c.disconnect() }
	for name, row := range map[string]struct {
		steps []func(*conn)
		want  string
	}{
		"written":                  {[]func(*conn){drain, disconnect}, "q: 0 ready, 0 consumers"},
		"written while closing":    {[]func(*conn){forceClose, write, disconnect}, "q: 0 ready, 0 consumers"},
		"written after a cancel":   {[]func(*conn){detach, drain, disconnect}, "q: 0 ready, 0 consumers"},
		"pending after a cancel":   {[]func(*conn){detach}, "q: 0 ready, 0 consumers"},
		"unwritten":                {[]func(*conn){disconnect}, "q: 2 ready, 0 consumers"},
		"unwritten after a cancel": {[]func(*conn){detach, disconnect}, "q: 2 ready, 0 consumers"},
		"unwritten after a close":  {[]func(*conn){forceClose, disconnect}, "q: 2 ready, 0 consumers"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture, c *conn) {
				c.must("queue q")
				o := ConsumerOptions{NoAck: true, Attach: core.Attach{Messages: -1}}
				o.OnMessage = func(l *core.Lend) {
					c.out.B = append(c.out.B, l.Record.Value...)
					c.cs.Delivered(l)
					c.cs.AcceptWhenWritten(l.Offset)
				}
				c.call(func() { c.cs = c.ch.Consume(f.queue("q"), o, func(error) {}) })
				f.admin.must("publish - q a")
				write(c)
				f.admin.must("publish - q b; publish - q c")
				for _, step := range row.steps {
					step(c)
				}
				f.admin.do("inspect q", row.want)
			})
		})
	}
}
