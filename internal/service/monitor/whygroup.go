package monitor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
)

// Blocker is a transaction that keeps a group from reading further in a partition.
type Blocker struct {
	ID        string      `json:"id,omitempty"` // omitted for a user who may not see the transaction
	State     string      `json:"state"`
	AgeMs     int64       `json:"age_ms"`
	Topic     string      `json:"topic"`
	Partition int         `json:"partition"`
	Offset    core.Offset `json:"offset"`            // the transaction's first record, which is the last stable offset
	Command   string      `json:"command,omitempty"` // that aborts it; see Group.For

	protocol sharing.Protocol
}

// blockedAfter is the age from which a transaction counts as blocking. Waiting for younger ones is normal.
const blockedAfter = 10 * time.Second

// mayBlock reports whether a transaction is unusual enough to be named as the reason why a group waits.
func mayBlock(state string, ageMs int64) bool {
	return state == TransactionHanging || ageMs >= blockedAfter.Milliseconds()
}

// blockingTransactions starts to collect the transactions, unless none can block a group. The result waits for them,
// and returns nil if they are not available.
func (s *Survey) blockingTransactions(ctx context.Context) func() *transactionList {
	result := make(chan *transactionList, 1)
	go func() { // ends with ctx at the latest
		var l *transactionList
		if slices.ContainsFunc(s.sources, func(from Source) bool {
			t, is := from.(Transactor)
			return is && t.MayBlock()
		}) {
			l, _, _ = s.transactions.Get(ctx)
		}
		result <- l
	}()
	return func() *transactionList { return <-result }
}

// findBlockers sets BlockedBy, with the oldest transaction first.
func (g *Group) findBlockers(l *transactionList) {
	if l == nil || g.MemberCount == 0 {
		return
	}
	for i := range g.Partitions {
		p := &g.Partitions[i]
		b := l.oldest[p.Stream]
		if b.ID != "" && mayBlock(b.State, b.AgeMs) && g.waitsFor(p, &b, l.fetches[p.Stream]) {
			g.BlockedBy = append(g.BlockedBy, b)
		}
	}
	slices.SortStableFunc(g.BlockedBy, func(a, b Blocker) int { return cmp.Compare(b.AgeMs, a.AgeMs) })
}

// waitsFor reports whether the group has read up to a transaction and cannot pass it.
func (g *Group) waitsFor(p *Progress, b *Blocker, fetches []BlockedFetch) bool {
	if p.Offset != nil && *p.Offset > b.Offset {
		return false
	}
	reached := p.Offset != nil && *p.Offset+core.Offset(p.Settled) >= b.Offset
	if g.ReadCommitted || g.Protocol != b.protocol { // clients of other protocols see only committed records
		return reached
	}
	// The isolation level of a consumer group is a setting of its clients, so only their fetches reveal it.
	i := slices.IndexFunc(g.Members, func(m Member) bool { return m.ID == p.Member })
	return i >= 0 && g.Type != ShareGroup && slices.ContainsFunc(fetches, func(f BlockedFetch) bool {
		m := &g.Members[i]
		return f.Offset == b.Offset && f.Client == m.Client && (f.Host == m.Host || reached)
	})
}

// diagnose sets Why if the group lags more than its commit interval explains.
func (g *Group) diagnose(commits commitRate, f *figures) {
	late := g.latePartitions(commits, f)
	// A consumer never commits past a transaction's marker if that is the last record, which leaves a lag of 1.
	late = slices.DeleteFunc(late, func(p *Progress) bool { return *p.Lag == 1 && g.MemberCount > 0 })
	if len(late) == 0 {
		return
	}
	unassigned := slices.IndexFunc(late, func(p *Progress) bool { return p.Member == "" })
	switch {
	case g.MemberCount == 0:
		g.Why = "No consumers are connected."
	case g.State == "rebalancing":
		g.Why = "The group is rebalancing."
	case g.Type != "" && unassigned >= 0: // only Kafka's coordinators know the assignment
		g.Why = fmt.Sprintf("No member is assigned partition %d of topic %q.", late[unassigned].Partition, late[unassigned].Topic)
	case commits.PerSecond != nil && *commits.PerSecond == 0:
		g.Why = fmt.Sprintf("Consumers are connected, but their offsets have not advanced in the last %s. They may be stuck, "+
			"paused, or not committing.", span(rateOver.Seconds()))
	case g.Change == nil:
		g.Why = "The group is behind. Its rate has not been measured yet."
	case *g.Change >= few:
		g.Why = fmt.Sprintf("Consumers are slower than producers: the lag grows by %s/s.", rate(*g.Change))
	case *g.Change <= -few:
		g.Why = fmt.Sprintf("Catching up by %s/s: no lag in about %s.", rate(-*g.Change), span(float64(*g.Lag)/-*g.Change))
	default:
		g.Why = "Consumers are only as fast as producers, so the lag does not shrink."
	}
}

// For returns a copy of the group without the transaction IDs that the viewer may not see. If the group is blocked,
// Why names the oldest transaction.
func (g *Group) For(v *Viewer) *Group {
	shown := *g
	if len(g.BlockedBy) == 0 {
		return &shown
	}
	shown.BlockedBy = slices.Clone(g.BlockedBy)
	for i := range shown.BlockedBy {
		b := &shown.BlockedBy[i]
		if !v.seesTransaction(&Transaction{Protocol: b.protocol, ID: b.ID, State: b.State, Producer: &Producer{},
			Partitions: []TransactionPartition{{Topic: b.Topic}}}) {
			b.ID = ""
		}
		if b.ID != "" && undecided(b.State) {
			b.Command = auth.SuggestCommand("transaction abort", b.ID)
		}
	}
	b := &shown.BlockedBy[0]
	shown.Why = fmt.Sprintf("Blocked by %s. The group reads only committed records, and cannot pass offset %d in partition %d of topic %q.",
		b.summary(), b.Offset, b.Partition, b.Topic)
	return &shown
}

// summary names the transaction and its state.
func (b *Blocker) summary() string {
	name, age := "a transaction", span(float64(b.AgeMs)/1000)
	if b.ID != "" {
		name = fmt.Sprintf("transaction %q", b.ID)
	}
	if undecided(b.State) {
		return fmt.Sprintf("%s, %s for %s", name, b.State, age)
	}
	return fmt.Sprintf("%s, which is %s", name, b.State)
}
