package amqp091

import (
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/wire"
)

func TestLargeCommitIsCompletedWhenTheBrokerCloses(t *testing.T) {
	const reason = "closed by the test"
	for reply, interrupt := range map[string]func(*conn){
		"ConnectionClose": func(c *conn) { c.Dismiss(reason) },
		"ChannelClose":    func(c *conn) { c.channels[1].fail(wire.Errorf(wire.PreconditionFailed, reason)) },
	} {
		t.Run(reply, func(t *testing.T) {
			c := newTransaction(t)
			observer := c.another().beginsTransaction()
			c.sendsMiB(10)
			c.feed(message091(nil, 1, "", "unroutable", "must not be returned after the close", true))
			c.Lock()
			if err := c.conn.Feed(c.b.Now(), wire.AppendMethod(nil, 1, &wire.TxCommit{})); err != nil {
				t.Error(err)
			}
			interrupt(c.conn.(*conn))
			c.Unlock()
			c.b.Idle()
			if got := methods(t, c.said()); !strings.HasPrefix(got, reply) || !strings.HasSuffix(got, reason) {
				t.Errorf("got %q, want only %s", got, reply)
			}
			observer.has("q", 10)
		})
	}
}
