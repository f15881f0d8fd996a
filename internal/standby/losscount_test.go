package standby

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
)

// countLosses counts the uncounted losses. The primary has the streams in c.peerLogs.
func (c *rejoinCluster) countLosses() error {
	primary := map[identity]core.Progress{}
	for _, l := range c.peerLogs {
		primary[identity{name: "log"}] = l.Progress
	}
	return c.await(func(done func(error)) { c.w.countLosses(c.w.uncountedLosses(), primary, done) })
}

func TestCountReplacesTheEstimate(t *testing.T) {
	c := newRejoinCluster(t, State{})
	c.inspection.Committed = func(producer int64, _ int16) bool { return producer != 3 }
	// Producer 1 lost its marker, producer 2 lacks only a marker, and the outcome of producer 3 is unknown.
	c.addLoss(Loss{From: 4, Lookback: 4, Expired: 10, Messages: 99}, "ab 1:cd e 1+ 2:f 3:gh")
	c.expectError(c.countLosses(), "")
	l := c.losses()[0]
	c.expect("counted", l.Counted, true)
	c.expect("messages and open ones", []int64{l.Messages, l.Open}, "[16 2]")
	c.expect("first offset", l.First(), 2)
	c.expect("committed producers", l.Committed, "[2]")
	c.expect("destinations", l.Destinations, "[]")
}

func TestCountDividesWaitingMessagesByTopic(t *testing.T) {
	for name, tt := range map[string]struct {
		setup                 func(c *rejoinCluster, log *rejoinLog)
		expired               int64
		destinations, omitted string // a destination is {topic from end messages open discarded}
	}{
		"log": {func(*rejoinCluster, *rejoinLog) {}, 0, "[{a 1 7 3 0 false} {b 2 3 1 0 false}]", "[{3 4}]"},
		"expired": {func(*rejoinCluster, *rejoinLog) {}, 5,
			"[{ 1 7 5 0 false} {a 1 7 3 0 false} {b 2 3 1 0 false}]", "[{3 4}]"},
		"undecided": {func(c *rejoinCluster, _ *rejoinLog) { c.inspection.Undecided = true }, 0,
			"[{a 1 7 3 3 false} {b 2 3 1 1 false}]", "[{3 4}]"},
		"queue with settled messages": {func(_ *rejoinCluster, log *rejoinLog) { log.makeQueue(6, span(2, 3)) }, 0,
			"[{a 6 7 1 0 false} {b 2 3 1 0 false}]", "[{3 3}]"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{})
			c.inspection.Destination = lossByValue
			_, log := c.addLoss(Loss{From: 1, Expired: tt.expired, Queue: strings.HasPrefix(name, "queue")}, "aab ..a a")
			tt.setup(c, log)
			c.expectError(c.countLosses(), "")
			c.expect("destinations", c.losses()[0].Destinations, tt.destinations)
			c.expect("omitted", c.losses()[0].Omitted, tt.omitted)
		})
	}
}

func TestCountKeepsTheDescriptionSmallWithoutUnderstatingTheLoss(t *testing.T) {
	c := newRejoinCluster(t, State{})
	c.inspection.Destination = lossByValue
	c.addLoss(Loss{}, strings.Repeat(".a", omittedRangesMax+1))
	c.expectError(c.countLosses(), "")
	c.expect("omitted ranges", len(c.losses()[0].Omitted), omittedRangesMax)
	c.expect("messages", c.losses()[0].Messages, omittedRangesMax+2)

	c = newRejoinCluster(t, State{})
	c.inspection.Destination = func(offset core.Offset, _ *core.Record) (string, bool) { return fmt.Sprint(offset), true }
	c.addLoss(Loss{}, strings.Repeat("a", DestinationsMax+5))
	c.expectError(c.countLosses(), "")
	destinations := c.losses()[0].Destinations
	c.expect("destinations", len(destinations), DestinationsMax)
	c.expect("messages under the stream's name", destinations[0].Messages, 6)
}

func TestCountContinuesAfterAFailureAndRestoresNoDiscardedLoss(t *testing.T) {
	c := newRejoinCluster(t, State{})
	_, leaderless := c.addLoss(Loss{Name: "leaderless"}, "a")
	leaderless.Leads = false
	discarded, _ := c.addLoss(Loss{Name: "discarded"}, "a")
	c.during["progress"] = func() { delete(c.documents, discarded.key()) }
	c.addLoss(Loss{Name: "log"}, "ab")
	c.addLoss(Loss{Name: "queue", Queue: true, Messages: 1}, "abc") // its estimate is exact
	c.addLoss(Loss{Name: "state", State: true}, "a")
	c.expectError(c.countLosses(), "lost messages of leaderless: it has no leader")
	var got [][]any
	for _, l := range c.losses() {
		got = append(got, []any{l.Name, l.Counted, l.Messages})
	}
	c.expect("losses", got, "[[leaderless false 0] [log true 2] [queue true 1] [state false 0]]")
}

func TestCountWorksInBatchesAndEndsWhenTheWorkerStops(t *testing.T) {
	c := newRejoinCluster(t, State{})
	for range countBatchMax + 1 {
		c.addLoss(Loss{}, "")
	}
	c.expectError(c.countLosses(), "")
	c.w.Stop()
	c.expectError(c.countLosses(), "")
	c.expect("updates", c.putSizes, []int{countBatchMax})
}

func TestCountReadsTheLedgersOnlyIfTheyCanMatter(t *testing.T) {
	open := func(s rejoinScene) { s.l.Stable = 0 }
	for name, tt := range map[string]struct {
		setup      func(s rejoinScene)
		noted, err string
	}{
		"nothing is undecided": {func(rejoinScene) {}, "", ""},
		"open transaction":     {open, "bcd", ""},
		"waiting messages":     {func(s rejoinScene) { s.inspection.Destination = lossByValue }, "bcd", ""},
		"no ledger":            {func(s rejoinScene) { open(s); s.inspection.Ledger = "" }, "", ""},
		"read fails":           {func(s rejoinScene) { open(s); s.during["read"] = func() { s.logs[11].Committed = 2 } }, "", "ends at offset 2"},
		"worker stops":         {func(s rejoinScene) { open(s); s.during["read"] = s.w.Stop }, "", errStopped.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			c, noted := newRejoinCluster(t, State{}), ""
			c.inspection = Inspection{Ledger: "state/ledger", Note: func(r *core.Record) { noted += string(r.Value) }}
			_, log := c.addLoss(Loss{Term: 2}, "a")
			c.addLoss(Loss{Name: "state/ledger/0", Term: 2, State: true, From: 1}, "a 1:bc 1+")
			c.addLoss(Loss{Name: "state/ledger/1", Term: 2, State: true}, "d")
			c.addLoss(Loss{Name: "state/ledger/2", Term: 1, State: true}, "x")
			c.addLoss(Loss{Name: "state/ledger/3", Term: 2, Counted: true}, "y")
			c.addLoss(Loss{Name: "state/other", Term: 2, State: true}, "z")
			tt.setup(rejoinScene{rejoinCluster: c, l: log})
			c.expectError(c.countLosses(), tt.err)
			c.expect("noted records", noted, tt.noted)
		})
	}
}

func TestCountFindsTheTransactionsThatThePrimaryHasCommitted(t *testing.T) {
	edit := func(f func(*fetchResponse)) func(rejoinScene) { return func(s rejoinScene) { s.editFetch = f } }
	lastFetched := strings.Repeat("x ", 2*markerFetchesMax-1) // a fetch returns two batches
	for name, tt := range map[string]struct {
		after     string // the primary's batches from its takeover on
		setup     func(s rejoinScene)
		completed string
		fetches   int
		err       string
	}{
		"committed":               {after: "1+ x x x", completed: "[1]", fetches: 1},
		"aborted, then committed": {after: "1- 1+", completed: "[]", fetches: 1},
		"after other batches":     {after: "2+ 1:x x 1+", completed: "[1]", fetches: 2},
		"no marker":               {after: "x x", completed: "[]", fetches: 1},
		"within the limit":        {after: lastFetched + "1+", completed: "[1]", fetches: markerFetchesMax},
		"beyond the limit":        {after: lastFetched + "x 1+", completed: "[]", fetches: markerFetchesMax},

		"takeover at 0":         {"1+", func(s rejoinScene) { s.r.TakenOverAt = 0 }, "[1]", 1, ""},
		"no takeover":           {"1+", func(s rejoinScene) { s.r.TakenOverAt = -1 }, "[]", 0, ""},
		"no leader":             {"1+", func(s rejoinScene) { s.r.Leads = false }, "[]", 0, ""},
		"trimmed to the marker": {"1+", func(s rejoinScene) { s.r.Start = 1 }, "[1]", 1, ""},
		"marker was deleted":    {"1- 1+", func(s rejoinScene) { s.r.Start = 2 }, "[]", 0, ""},
		"marker is deleted now": {"1- 1+", func(s rejoinScene) { s.during["fetch"] = func() { s.r.Start = 2 } }, "[]", 1, ""},

		"fetch fails":   {"1+", func(s rejoinScene) { s.failing = "fetch" }, "[]", 1, "injected"},
		"no result":     {"1+", edit(func(r *fetchResponse) { r.Parts = nil }), "[]", 1, "transaction markers"},
		"skipped":       {"1+", edit(func(r *fetchResponse) { r.Parts[0].Status = fetchSkipped }), "[]", 1, "transaction markers"},
		"corrupt batch": {"1+", edit(func(r *fetchResponse) { r.Parts[0].Batches[0] = []byte{1} }), "[]", 1, "failed to count"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{})
			_, log := c.addLoss(Loss{Name: "log", From: 1, Lookback: 1}, "1:a 1+")
			s := rejoinScene{c, log, c.addRemote(log, "1:a "+tt.after)}
			if s.r.TakenOverAt = 1; tt.setup != nil {
				tt.setup(s)
			}
			c.expectError(c.countLosses(), tt.err)
			l := c.losses()[0]
			c.expect("completed producers", l.Completed, tt.completed)
			c.expect("message is lost", l.Messages == 1, tt.completed == "[]" && tt.err == "")
			c.expect("fetches and unreleased responses", []int{c.calls["fetch"], c.unreleased}, []int{tt.fetches, 0})
		})
	}
}

func TestWorkerCountsAndReleasesLossesInTheBackground(t *testing.T) {
	for name, tt := range map[string]struct {
		state State
		setup func(c *rejoinCluster)
		want  string // Counted of each loss that remains
	}{
		"ready":                {State{Phase: Standby, Ready: true}, func(*rejoinCluster) {}, "[]"},
		"initial copy":         {State{Phase: Standby}, func(*rejoinCluster) {}, "[true]"},
		"joining":              {State{Phase: Joining}, func(*rejoinCluster) {}, "[false]"},
		"no state":             {State{}, func(c *rejoinCluster) { c.w.revision = 0 }, "[false]"},
		"stopped":              {State{Phase: Standby}, func(c *rejoinCluster) { c.w.Stop() }, "[false]"},
		"stops during a write": {State{Phase: Standby, Ready: true}, func(c *rejoinCluster) { c.during["put"] = c.w.Stop }, "[true]"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, tt.state)
			tt.setup(c)
			c.w.tendLosses()
			c.addLoss(Loss{Messages: 1}, "1-") // which has no messages after all
			c.run(2 * tendInterval)
			var counted []bool
			for _, l := range c.losses() {
				counted = append(counted, l.Counted)
			}
			c.expect("losses", counted, tt.want)
		})
	}
}
