package monitor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

// reportsOf returns the reports of a cluster with two coordinators, one on each node. Node 2 leads partition 0 of "orders".
func reportsOf(transactions []Transaction, writes ...OpenWrite) List[TransactionReport] {
	return List[TransactionReport]{Items: []TransactionReport{
		{Protocol: "kafka", Node: 1, Coordinators: 2, Answered: []int32{0}, Transactions: transactions},
		{Protocol: "kafka", Node: 2, Coordinators: 2, Answered: []int32{1}, Writes: writes}}}
}

func openWrite(producer int64, first core.Offset) OpenWrite {
	return OpenWrite{Stream: 7, Topic: "orders", Producer: Producer{ID: producer}, First: first}
}

func coordinated(id string, producer int64, state, topic string, age time.Duration) Transaction {
	return Transaction{ID: id, State: state, Producer: &Producer{ID: producer}, Started: time.Now().Add(-age).UnixMilli(),
		Partitions: []TransactionPartition{{Topic: topic}}}
}

func TestOnlyWritesThatNoCoordinatorKnowsAreHanging(t *testing.T) {
	orphan := reportsOf(nil, openWrite(5, 10))
	known := func(state, topic string) List[TransactionReport] {
		return reportsOf([]Transaction{coordinated("x", 5, state, topic, time.Minute)}, openWrite(5, 10))
	}
	loading, silent := reportsOf(nil, openWrite(5, 10)), reportsOf(nil, openWrite(5, 10))
	loading.Items[0].Answered, silent.Silent = nil, []core.NodeID{3}
	for name, c := range map[string]struct {
		rounds  []List[TransactionReport] // the last one repeats
		hanging bool
	}{
		"unknown in all rounds":               {[]List[TransactionReport]{orphan}, true},
		"its producer writes elsewhere":       {[]List[TransactionReport]{known(TransactionOpen, "other")}, true},
		"it began during the first round":     {[]List[TransactionReport]{orphan, known(TransactionOpen, "orders")}, false},
		"it ended during the second round":    {[]List[TransactionReport]{orphan, orphan, reportsOf(nil)}, false},
		"a series of short transactions":      {[]List[TransactionReport]{orphan, reportsOf(nil, openWrite(5, 20)), reportsOf(nil, openWrite(5, 30))}, false},
		"the previous one is still decided":   {[]List[TransactionReport]{known(TransactionCommitting, "other")}, false},
		"a coordinator is loading later":      {[]List[TransactionReport]{orphan, loading, orphan}, false},
		"a node without coordinators is down": {[]List[TransactionReport]{silent}, true},
	} {
		n := 0
		l, err := findTransactions(front.SystemClock(), func() (List[TransactionReport], error) {
			n++
			return c.rounds[min(n, len(c.rounds))-1], nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(l.Items, func(t Transaction) bool { return t.ID == "hanging/orders/0/5" }); got != c.hanging {
			t.Errorf("%s: hanging is %v, want %v", name, got, c.hanging)
		}
	}
}

func TestAGroupIsBlockedOnlyWithEvidence(t *testing.T) {
	waiting := BlockedFetch{Stream: 7, Offset: 10, Client: "app", Host: "10.0.0.1"}
	for name, c := range map[string]struct {
		change  func(g *Group, f *BlockedFetch, oldest *Transaction)
		blocked bool
	}{
		"its member waits":               {func(*Group, *BlockedFetch, *Transaction) {}, true},
		"it has not committed yet":       {func(g *Group, _ *BlockedFetch, _ *Transaction) { g.Partitions[0].Offset = nil }, true},
		"its member has a second IP":     {func(_ *Group, f *BlockedFetch, _ *Transaction) { f.Host = "10.0.1.1" }, true},
		"another client waits":           {func(_ *Group, f *BlockedFetch, _ *Transaction) { f.Client = "other" }, false},
		"it waited for an earlier one":   {func(_ *Group, f *BlockedFetch, _ *Transaction) { f.Offset = 4 }, false},
		"it has passed the transaction":  {func(g *Group, _ *BlockedFetch, _ *Transaction) { *g.Partitions[0].Offset = 11 }, false},
		"it has no members":              {func(g *Group, _ *BlockedFetch, _ *Transaction) { g.MemberCount = 0 }, false},
		"the transaction is young":       {func(_ *Group, _ *BlockedFetch, o *Transaction) { o.Started = time.Now().UnixMilli() }, false},
		"a read_uncommitted share group": {func(g *Group, _ *BlockedFetch, _ *Transaction) { g.Type = ShareGroup }, false},
		"a read_committed share group": {func(g *Group, f *BlockedFetch, _ *Transaction) {
			g.Type, g.ReadCommitted, *f = ShareGroup, true, BlockedFetch{}
		}, true},
		"another protocol's group": {func(g *Group, f *BlockedFetch, _ *Transaction) { g.Protocol, *f = "other", BlockedFetch{} }, true},
		"another protocol's group with a backlog": {func(g *Group, _ *BlockedFetch, _ *Transaction) {
			g.Protocol, *g.Partitions[0].Offset = "other", 3
		}, false},
	} {
		g := Group{Protocol: "kafka", MemberCount: 1, Members: []Member{{ID: "m", Client: "app", Host: "10.0.0.1"}},
			Partitions: []Progress{{Stream: 7, Member: "m", Offset: new(core.Offset(10))}}}
		fetch, oldest := waiting, coordinated("oldest", 5, TransactionOpen, "orders", time.Minute)
		c.change(&g, &fetch, &oldest)
		reports := reportsOf([]Transaction{coordinated("later", 6, TransactionOpen, "orders", time.Hour), oldest}, openWrite(6, 12), openWrite(5, 10))
		reports.Items[1].Fetches = []BlockedFetch{fetch}
		g.findBlockers(mergeReports(reports, time.Now().UnixMilli()))
		if got := len(g.BlockedBy) > 0; got != c.blocked || got && g.BlockedBy[0].ID != "oldest" {
			t.Errorf("%s: blocked by %+v, want blocked: %v", name, g.BlockedBy, c.blocked)
		}
	}
}

func TestALaggingGroupHasAReason(t *testing.T) {
	for _, c := range []struct {
		members         int
		member          string
		lag, ageMs      int64
		arriving, reads float64
		want            string
	}{
		{1, "m", 100, 3000, 30, 30, ""},
		{1, "m", 1, 840_000, 0, 0, ""}, // a transaction marker
		{0, "", 25_000, 840_000, 30, 0, "No consumers"},
		{1, "", 25_000, 840_000, 30, 10, "No member is assigned"},
		{1, "m", 25_000, 840_000, 0, 0, "have not advanced"},
		{1, "m", 25_000, 840_000, 30, 10, "grows by 20/s"},
		{1, "m", 25_000, 840_000, 30, 30, "does not shrink"},
		{1, "m", 25_000, 840_000, 30, 130, "no lag in about 4 minutes"},
	} {
		g := Group{Type: "classic", MemberCount: c.members, Partitions: []Progress{{Stream: 7, Member: c.member, Offset: new(core.Offset)}}}
		f := &figures{of: map[core.StreamID]*figure{7: {Committed: core.Offset(c.lag), Rates: &[3]float64{c.arriving}}}}
		commits := commitRate{PerSecond: &c.reads}
		g.measure(f)
		g.Partitions[0].LagMs, g.Change = &c.ageMs, g.growth(commits)
		if g.diagnose(commits, f); !strings.Contains(g.Why, c.want) || c.want == "" && g.Why != "" {
			t.Errorf("%+v: got %q", c, g.Why)
		}
	}
}
