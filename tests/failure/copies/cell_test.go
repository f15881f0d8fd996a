//go:build full

package copies

import (
	"slices"
	"strings"
	"time"

	"trine/tests/support/matrix"
)

// prefix begins the name of every queue, topic and group of a row.
const prefix = "row-"

// cell is one row in one column.
type cell struct {
	*matrix.Cell
	run  *run
	name string // for the row's queue, topic or group; further objects add a suffix
}

// copy waits until the column has copied the state.
func (c *cell) copy() { c.Enter(verifying) }

// administer runs an idempotent command on the source cluster. All rows change the metadata at the same time, so on a
// busy machine a command can exceed the node's time limit. Its outcome is then unknown, and it is repeated.
func (c *cell) administer(args ...string) {
	c.Helper()
	for deadline := time.Now().Add(c.Patience); ; {
		_, err := c.run.source.Try("", args...)
		if err == nil {
			return
		}
		if !strings.Contains(err.Error(), "may still take effect") || time.Now().After(deadline) {
			c.Fatal(err)
		}
	}
}

// timer is the period in which something that a row has delayed becomes due.
type timer struct{ earliest, latest time.Time }

// startTimer calls start shortly before the copy. That function sends the messages that are due after the delay.
func (c *cell) startTimer(start func()) timer {
	c.Enter(timing)
	earliest := time.Now().Add(delay)
	start()
	return timer{earliest, time.Now().Add(delay)}
}

// awaitDelayed waits for delayed messages, and checks that none arrives early or twice. received returns all that
// have arrived. If the copy was so slow that it may have interrupted their delivery, they may be repeated.
func (c *cell) awaitDelayed(due timer, received func() []string, want string) {
	c.Helper()
	query := func() any {
		got := slices.Sorted(slices.Values(received()))
		if early := time.Until(due.earliest); len(got) > 0 && early > time.Second { // RocketMQ rounds to seconds
			c.Fatalf("%q arrived %v early", got, early)
		}
		if c.run.copied.After(due.earliest.Add(-time.Second)) {
			return slices.Compact(got)
		}
		return got
	}
	c.Await("delayed messages", query, want)
	time.Sleep(max(time.Until(due.latest), 0) + time.Second)
	c.Await("delayed messages", query, want)
}
