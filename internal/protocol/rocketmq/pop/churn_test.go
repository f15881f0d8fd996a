package pop

import (
	"testing"

	"trine/internal/core"
)

func TestNewGroupKeepsItsStartOnAnotherNode(t *testing.T) {
	for name, trimmed := range map[string]core.Offset{"empty queue": 3, "no matching message": 1} {
		t.Run(name, func(t *testing.T) {
			const request = "initMode=1 expType=TAG exp=y"
			c := newCluster(t, 1)
			c.send("a", "xxx")
			c.trim(c.queue("a"), trimmed)
			c.pop(request).is("none")
			c.send("a", "yyy")
			c.connect(c.addNode()).pop(request).is("a3 a4 a5")
		})
	}
}

func TestResetMovesAGroupThatHasReceivedNothing(t *testing.T) {
	c := newCluster(t, 1)
	c.pop("").is("none")
	c.send("a", "xxx")
	c.seek(c.queue("a"), 2)
	c.settle()
	c.pop("").is("a2")
}

func TestRecreatedGroupDoesNotInheritTheStart(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "xxx")
	c.committed["a"] = 2
	c.pop("").is("a2")
	c.addNode().Forget("g", func(error) {})
	c.settle()
	clear(c.committed)
	c.pop("").is("a0 a1 a2")
}

func TestCanceledRequestTakesNothing(t *testing.T) {
	for _, stage := range []string{"", "offsets", "read"} {
		c := newCluster(t, 1)
		c.pause(stage)
		canceled, live := c.wait(""), c.wait("")
		c.conn.Locked(func(core.Now) { c.s.Cancel(&c.conn, 0) })
		c.pause("")
		canceled.is("none")
		c.send("a", "x")
		live.is("a0")
	}
}

func TestMessagesTakenForAClosedConnectionAreReleased(t *testing.T) {
	for _, stages := range []string{"read", "read timer"} { // a timer removes the requests of a closed connection
		for _, order := range []string{"order=false", "order=true"} {
			c := newCluster(t, 1)
			c.send("a", "xx")
			c.pause(stages)
			c.wait(order)
			c.disconnect()
			c.pause(stages[len("read"):])
			c.pause("")
			c.pass(1)
			c.connect(c.s).pop(order).is("a0 a1")
		}
	}
}

func TestAcknowledgedMessageIsNotRenewed(t *testing.T) {
	for _, order := range []string{"order=false", "order=true"} {
		c := newCluster(t, 1)
		c.send("a", "xx")
		r := c.pop(order)
		r.ack(1)
		r.change(0, "renewal=true").is("ok")
		r.change(1, "renewal=true").is("no message")
	}
}
