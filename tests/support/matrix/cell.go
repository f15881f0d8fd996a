package matrix

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// Cell is one row in one column. Only the row's own goroutine may check results or change the phase.
type Cell struct {
	*testing.T
	Patience time.Duration // how long the row waits for one result on a busy machine

	schedule *Schedule
	phase    Phase
	excepted Results
	observed map[string]bool // the results that the row has checked while exceptions apply
}

// NewCell adds a row to the schedule, which then waits for it. The caller must call [Cell.Test].
func (s *Schedule) NewCell(excepted Results) *Cell {
	for p := Phase(1); p <= s.last(); p++ {
		s.reached[p].Add(1)
	}
	return &Cell{Patience: time.Minute, schedule: s, excepted: excepted, observed: map[string]bool{}}
}

// Test runs the row as a subtest of the column.
func (c *Cell) Test(column *testing.T, name string, row func()) {
	defer c.Advance(c.schedule.last()) // a row that -run excludes must not block the others
	column.Run(name, func(t *testing.T) {
		defer c.Advance(c.schedule.last()) // nor must the cleanup of a row that has failed
		c.T = t
		row()
		if len(c.observed) == 0 {
			t.Error("the row has checked nothing", c.schedule.descriptions[c.schedule.last()])
		}
		for _, result := range slices.Sorted(maps.Keys(c.excepted)) {
			if !c.observed[result] {
				t.Errorf("an exception names the result %q, which the row has not checked", result)
			}
		}
	})
}

// Advance lets the column proceed to a phase, and does not wait for it.
func (c *Cell) Advance(to Phase) {
	for c.phase < to {
		c.phase++
		c.schedule.reached[c.phase].Done()
	}
}

// Enter waits until a phase begins.
func (c *Cell) Enter(p Phase) {
	c.Advance(p)
	if <-c.schedule.begun[p]; c.schedule.aborted.Load() {
		c.FailNow() // the column has reported why
	}
}

// Timeout returns the context for one operation.
func (c *Cell) Timeout() context.Context {
	ctx, cancel := context.WithTimeout(c.Context(), c.Patience)
	c.Cleanup(cancel)
	return ctx
}

// Expect checks a result. A list of strings is compared with its elements separated by commas, and nil with "ok".
func (c *Cell) Expect(result string, got any, want string) {
	c.Helper()
	c.poll(result, func() any { return got }, want, 0)
}

// Await is like Expect, but repeats the query until it returns the expected result.
func (c *Cell) Await(result string, query func() any, want string) {
	c.Helper()
	c.poll(result, query, want, c.Patience)
}

func (c *Cell) poll(result string, query func() any, want string, timeout time.Duration) {
	c.Helper()
	accepted, checked := []string{want}, c.phase >= c.schedule.checked
	if checked {
		c.observed[result] = true
		if instead, ok := c.excepted[result]; ok {
			accepted = strings.Split(instead, "|")
		}
	}
	for deadline := time.Now().Add(timeout); ; time.Sleep(200 * time.Millisecond) {
		got := Format(query())
		if slices.Contains(accepted, got) {
			return
		}
		if !time.Now().Before(deadline) {
			c.Errorf("%s %s: got %q, want %q", result, c.schedule.descriptions[c.phase], got, strings.Join(accepted, "|"))
			if timeout > 0 {
				c.Error(ExplainBlocked(c.schedule.host()))
			}
			if timeout > 0 || !checked {
				c.FailNow() // the next steps would fail or time out too
			}
			return
		}
	}
}

// Format returns a result as Expect compares it.
func Format(value any) string {
	switch v := value.(type) {
	case nil:
		return "ok" // no error
	case []string:
		return strings.Join(v, ", ")
	}
	return fmt.Sprint(value)
}

// Describe returns a text for each item.
func Describe[T any](items []T, text func(T) string) (all []string) {
	for _, item := range items {
		all = append(all, text(item))
	}
	return all
}
