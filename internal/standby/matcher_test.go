package standby

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

func (c *rejoinCluster) match(local, remote *rejoinLog, limit core.Offset) (end core.Offset, err error) {
	m := &matcher{w: c.w, mark: &mark{1, 10}}
	err = c.await(func(done func(error)) {
		m.commonEnd("log", local.Progress, remote.Progress, limit, func(common core.Offset, err error) { end = common; done(err) })
	})
	c.expect("unreleased responses", c.unreleased, 0)
	return end, err
}

func TestMatcherFindsTheEndOfTheLastCommonBatch(t *testing.T) {
	for name, tt := range map[string]struct {
		local, remote      string
		start, limit, want core.Offset
	}{
		"equal":                     {"a bc d", "a bc d", 0, noLimit, 4},
		"local is shorter":          {"a bc", "a bc d", 0, noLimit, 3},
		"remote is shorter":         {"a bc d", "a", 0, noLimit, 1},
		"empty":                     {"", "a", 0, noLimit, 0},
		"nothing in common":         {"a b c", "x y z", 0, noLimit, 0},
		"batch differs at its end":  {"a bcd", "a bcx", 0, noLimit, 1},
		"limit at a batch's end":    {"a bc d", "a bc d", 0, 3, 3},
		"limit within a batch":      {"a bc d", "a bc d", 0, 2, 1},
		"common batches are stored": {"a b c d e f g h", "a b c d e f x y", 5, noLimit, 6},
		"common batches are gone":   {"a b c d", "a b x y", 2, noLimit, 0},
		"blanks prove nothing":      {"a _", "x _", 0, noLimit, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{})
			local := c.add("log", core.RoleFenced, tt.local)
			local.Start = tt.start
			end, err := c.match(local, c.addRemote(local, tt.remote), tt.limit)
			c.expectError(err, "")
			c.expect("common end", end, tt.want)
		})
	}
}

func TestMatcherNeedsFewFetches(t *testing.T) {
	const n = 32
	for common := range n + 1 {
		c := newRejoinCluster(t, State{})
		local := c.add("log", core.RoleFenced, strings.Repeat("a ", n))
		remote := c.addRemote(local, strings.Repeat("a ", common)+strings.Repeat("x ", n-common))
		for _, batch := range remote.batches {
			record.DetachSession(batch) // as the copier does
		}
		end, _ := c.match(local, remote, noLimit)
		c.expect("common end", end, common)
		c.expect("mark of the fetches", c.fetchMark, &mark{1, 10})
		if fetches := c.calls["fetch"]; fetches > 6 || common == n && fetches > 1 {
			t.Errorf("%d fetches for %d common batches of %d", fetches, common, n)
		}
	}
}

func TestMatcherDoesNotMistakeAFailureForADifference(t *testing.T) {
	for name, tt := range map[string]struct {
		failing string
		edit    func(*fetchResponse)
		err     string
	}{
		"local read":    {failing: "read", err: "injected"},
		"fetch":         {failing: "fetch", err: "injected"},
		"no result":     {edit: func(r *fetchResponse) { r.Parts = nil }, err: "received 0 results"},
		"skipped":       {edit: func(r *fetchResponse) { r.Parts[0].Status = fetchSkipped }, err: "changed during the comparison"},
		"deleted batch": {edit: func(r *fetchResponse) { r.Parts[0].Batches = nil }},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{})
			c.failing, c.editFetch = tt.failing, tt.edit
			local := c.add("log", core.RoleFenced, "a")
			end, err := c.match(local, c.addRemote(local, "a"), noLimit)
			c.expectError(err, tt.err)
			c.expect("common end", end, 0)
		})
	}
}

func TestMatcherLimitsItsSearchesAndAbandonsThemAfterAFailure(t *testing.T) {
	const searches = 3 * searchesMax
	for failing, fetches := range map[string]int{"": searches, "fetch": searchesMax} {
		c := newRejoinCluster(t, State{})
		c.failing = failing
		local := c.add("log", core.RoleFenced, "a")
		remote, m, results := c.addRemote(local, "a"), &matcher{w: c.w}, 0
		for range searches {
			m.commonEnd("log", local.Progress, remote.Progress, noLimit, func(_ core.Offset, err error) {
				results++
				c.expect("failed", err != nil, failing != "")
			})
		}
		c.run(0)
		c.expect("concurrent reads", c.calls["read"], searchesMax)
		c.settle()
		c.expect("results", results, searches)
		c.expect("fetches", c.calls["fetch"], fetches)
	}
}
