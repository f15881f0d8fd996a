package monitor

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"trine/internal/front"
	"trine/internal/front/interop/sharing"
)

// Look is something that gets worse.
type Look struct {
	Kind     string           `json:"kind"` // queue, group or node
	Protocol sharing.Protocol `json:"protocol,omitempty"`
	VHost    string           `json:"vhost,omitempty"`
	Name     string           `json:"name"`
	Why      string           `json:"why"`
	Waiting  *int64           `json:"waiting,omitempty"` // messages; of a group those that it has not read
	Change   *float64         `json:"change,omitempty"`  // of them, a second
	Since    int64            `json:"since,omitempty"`   // ms since 1970
	Command  string           `json:"command,omitempty"` // that resolves it
}

// lookMax is how many queues and groups are named, growsFor for how long a backlog must last before that.
const (
	lookMax  = 10
	growsFor = 30 * time.Second
)

// Look names the queues and groups that fall behind: queues that grow fastest first, then groups that have most to read.
func (s *Survey) Look(ctx context.Context, v *Viewer, queues Queues) ([]Look, error) {
	all, err := s.Objects(ctx)
	if err != nil {
		return nil, err
	}
	old := front.Time(s.core.Cluster()).Add(-growsFor).UnixMilli()
	var grow []*Object
	for _, o := range all {
		if o.Waiting != nil && o.Change != nil && *o.Change >= few && *o.Waiting > o.low && o.since > 0 && o.since <= old &&
			!o.Internal && v.Sees(o.Protocol, o.VHost, o.Name) {
			grow = append(grow, o)
		}
	}
	slices.SortStableFunc(grow, func(a, b *Object) int { return cmp.Compare(*b.Change, *a.Change) })
	grow = grow[:min(len(grow), lookMax)]
	found := make([]Look, len(grow))
	var wait sync.WaitGroup
	for i, o := range grow {
		wait.Go(func() { // waited for below
			now := *o
			e := s.evidence(ctx, &now, queues)
			found[i] = Look{Kind: o.Kind, Protocol: o.Protocol, VHost: o.VHost, Name: o.Name, Why: e.reason(), Waiting: now.Waiting,
				Change: o.Change, Since: o.since}
		})
	}
	wait.Wait()
	groups, _, err := s.groups.Get(ctx)
	if err != nil {
		return nil, err
	}
	var behind []Look
	for i := range groups.Items {
		g := &groups.Items[i]
		blocked := len(g.BlockedBy) > 0 && (groups.behind[g.key()] || g.BlockedBy[0].AgeMs >= growsFor.Milliseconds())
		if !groups.behind[g.key()] && !blocked || !v.SeesGroup(g.Name) {
			continue
		}
		l := Look{Kind: "group", Protocol: g.Protocol, Name: g.Name, Why: "consumers are slower than producers", Waiting: g.Lag, Change: g.Change}
		switch {
		case blocked:
			b := g.For(v).BlockedBy[0]
			l.Why, l.Command = "blocked by "+b.summary(), b.Command
		case g.MemberCount == 0:
			l.Why = "no active consumers"
		case g.Change == nil && g.LagMs != nil:
			l.Why = "the oldest unconsumed message is " + span(float64(*g.LagMs)/1000) + " old"
		}
		behind = append(behind, l)
	}
	slices.SortStableFunc(behind, func(a, b Look) int {
		return cmp.Compare(*cmp.Or(b.Waiting, new(int64)), *cmp.Or(a.Waiting, new(int64))) // a blocked group may have no offsets
	})
	return append(found, behind[:min(len(behind), lookMax)]...), nil
}

// patienceMax limits how long a group that commits rarely may lag before it is reported.
const patienceMax = 5 * time.Minute

// fallsBehind reports whether a group's lag grows and is more than its commit interval explains. The lag of
// a healthy group grows between any two commits, so growth alone says nothing.
func (g *Group) fallsBehind(commits commitRate, f *figures) bool {
	return (g.Change == nil || *g.Change >= few) && len(g.latePartitions(commits, f)) > 0
}

// latePartitions returns the partitions whose lag is more than the group's commit interval explains.
func (g *Group) latePartitions(commits commitRate, f *figures) (late []*Progress) {
	if g.Lag == nil {
		return nil
	}
	patience := min(max(growsFor, 2*time.Duration(commits.IntervalMs)*time.Millisecond), patienceMax)
	for i := range g.Partitions {
		p := &g.Partitions[i]
		if p.Lag == nil || *p.Lag == 0 || p.LagMs != nil && *p.LagMs < patience.Milliseconds() {
			continue
		}
		// Producers set the timestamps, so a record that just arrived can look old: compare with the arrival rate too.
		rates := f.of[p.Stream].Rates
		if rates != nil && float64(*p.Lag) >= rates[0]*patience.Seconds() && (p.LagMs != nil || g.Change != nil) {
			late = append(late, p)
		}
	}
	return late
}

// History gives how much there was in the last ten minutes, and came and went.
func (s *Survey) History(ctx context.Context) ([]Moment, error) {
	of, _, err := s.figures.Get(ctx)
	if err != nil {
		return nil, err
	}
	return of.moments, nil
}
