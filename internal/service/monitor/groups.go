package monitor

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/tier"
)

// Everywhere is a Source whose groups each node knows all of: the other nodes are not asked for them.
type Everywhere interface{ Everywhere() bool }

// groupKey names a group.
type groupKey struct {
	protocol sharing.Protocol
	name     string
}

func (g *Group) key() groupKey { return groupKey{g.Protocol, g.Name} }

// lags remembers when messages were stored.
type lags struct {
	stored map[message]core.Stamp // of those that groups had to read next
}

type message struct {
	stream core.StreamID
	at     core.Offset
}

// changeMax is how old a sample may be with which the present one is compared.
const changeMax = time.Minute

// groupList is all groups, and which of them fall behind.
type groupList struct {
	List[Group]
	behind map[groupKey]bool
}

// askGroups joins what the nodes tell of their groups with where the partitions end.
func (s *Survey) askGroups(ctx context.Context) (l groupList, err error) {
	transactions := s.blockingTransactions(ctx)
	reports, err := join(ctx, s, ofGroups, func(ctx context.Context) ([]groupReport, error) { return s.ownGroups(ctx, true) })
	if err != nil {
		return l, err
	}
	rates := map[groupKey]commitRate{}
	for i := range reports.Items {
		r := &reports.Items[i]
		if l.Items = append(l.Items, r.Group); r.PerSecond != nil {
			rates[r.key()] = r.commitRate
		}
	}
	l.Items, l.Silent, l.behind = once(l.Items), reports.Silent, map[groupKey]bool{}
	if len(l.Items) == 0 {
		return l, nil // the figures of all streams are expensive
	}
	f, _, err := s.figures.Get(ctx)
	if err != nil {
		return l, err
	}
	for i := range l.Items {
		l.Items[i].measure(f)
	}
	s.ages(ctx, l.Items)
	s.assign(ctx, l.Items)
	s.countInFlight(ctx, l.Items)
	blocking := transactions()
	for i := range l.Items {
		g := &l.Items[i]
		g.Change = g.growth(rates[g.key()])
		l.behind[g.key()] = g.fallsBehind(rates[g.key()], f)
		g.diagnose(rates[g.key()], f)
		g.findBlockers(blocking)
	}
	return l, nil
}

// growth returns by how many messages per second a group's lag grows, or nil if that is not known.
func (g *Group) growth(commits commitRate) *float64 {
	switch {
	case g.incoming == nil:
		return nil
	case commits.PerSecond != nil:
		change := round(*g.incoming - *commits.PerSecond)
		if *g.Lag == 0 {
			change = min(change, 0)
		}
		return &change
	case g.MemberCount == 0:
		return g.incoming
	}
	return nil
}

// once leaves of a group that two nodes told, since it moved, the part that knows more.
func once(all []Group) []Group {
	slices.SortStableFunc(all, func(a, b Group) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Name, b.Name), cmp.Compare(len(b.Partitions), len(a.Partitions)))
	})
	return slices.CompactFunc(all, func(a, b Group) bool { return a.key() == b.key() })
}

// measure works out how far a group is behind. What is not known of one partition is not known of the group.
func (g *Group) measure(f *figures) {
	sum, known := int64(0), true
	incoming, rated := 0.0, true
	for i := range g.Partitions {
		p := &g.Partitions[i]
		is := f.of[p.Stream]
		if is != nil {
			end := is.Committed
			p.End = &end
		}
		if p.Offset == nil {
			continue
		}
		if known = known && is != nil; is != nil {
			p.measure(is)
			sum += *p.Lag
			if rated = rated && is.Rates != nil; rated {
				incoming += is.Rates[0]
			}
		}
		if !slices.Contains(g.Topics, p.Topic) {
			g.Topics = append(g.Topics, p.Topic)
		}
	}
	slices.Sort(g.Topics)
	if known && len(g.Partitions) > 0 {
		g.Lag = &sum
		if rated {
			g.incoming = &incoming
		}
	}
}

// measure sets the lag in a partition that has a committed offset.
func (p *Progress) measure(f *figure) {
	from := max(*p.Offset, f.Start)
	skipped := int64(f.Committed-from) - f.Gap.Count(from, f.Committed)
	if p.Settled >= skipped {
		skipped = 0 // a share group that has read past the gap counts its offsets as settled
	}
	p.Lag, p.skipped = new(max(0, int64(f.Committed-from)-skipped-p.Settled)), 0
	if from < f.Gap.From {
		p.skipped = skipped
	}
}

// next is the first message that the group has not read.
func (p *Progress) next() core.Offset { return *p.End - core.Offset(*p.Lag+p.Settled+p.skipped) }

// Bounds of what is read to learn how old messages are.
const (
	agesMax  = 500 // messages within KeptFor: of the others the age is not known
	agesOnce = 16
)

// ages finds how old the first message is that each group has not read, of those that are furthest behind.
func (s *Survey) ages(ctx context.Context, all []Group) {
	var late []*Progress
	for i := range all {
		for k := range all[i].Partitions {
			if p := &all[i].Partitions[k]; p.Lag != nil && *p.Lag > 0 {
				late = append(late, p)
			}
		}
	}
	slices.SortStableFunc(late, func(a, b *Progress) int { return cmp.Compare(*b.Lag, *a.Lag) })
	stored := map[message]core.Stamp{}
	var mu sync.Mutex
	var wait sync.WaitGroup
	free := make(chan struct{}, agesOnce)
	asked := 0
	for _, p := range late {
		m := message{p.Stream, p.next()}
		at, known := s.lags.stored[m]
		if known {
			mu.Lock()
			stored[m] = at
			mu.Unlock()
			continue
		}
		if asked++; asked > agesMax || ctx.Err() != nil {
			break
		}
		free <- struct{}{}
		wait.Go(func() { // ends with the answer or ctx; waited for below
			defer func() { <-free }()
			if at, ok := s.storedAt(ctx, m); ok {
				mu.Lock()
				stored[m] = at
				mu.Unlock()
			}
		})
	}
	wait.Wait()
	s.lags.stored = stored
	now := s.core.Cluster().Now().Wall
	for _, p := range late {
		if at, known := stored[message{p.Stream, p.next()}]; known {
			age := int64(max(0, now-at))
			p.LagMs = &age
		}
	}
	for i := range all {
		all[i].oldest()
	}
}

// oldest takes the age of the first message that a group has not read.
func (g *Group) oldest() {
	if g.Lag == nil {
		return
	}
	oldest := int64(0)
	for i := range g.Partitions {
		switch p := &g.Partitions[i]; {
		case p.Lag == nil || *p.Lag == 0:
		case p.LagMs == nil:
			return
		default:
			oldest = max(oldest, *p.LagMs)
		}
	}
	g.LagMs = &oldest
}

// agePatience is how long one message is waited for.
const agePatience = time.Second

// storedAt reads when a message, or the first one behind it that is there, was stored.
func (s *Survey) storedAt(ctx context.Context, m message) (core.Stamp, bool) {
	ctx, cancel := context.WithTimeout(ctx, agePatience)
	defer cancel()
	read := core.Read{Parts: []core.ReadPart{{Stream: m.stream, From: m.at, BytesMax: 1}}, BytesMax: 1, Copy: true}
	a, _ := front.Await(ctx, func(done func(core.ReadAnswer, error)) { // without batches, the time is not known
		tier.Local(s.core.Log()).Read(read, func(as []core.ReadAnswer) { done(as[0], nil) })
	})
	found := core.Stamp(-1)
	if a.Remote != nil { // the message is at least as old as the newest one in its object
		found = a.Remote.Objects[0].MaxStamp
	}
	for _, b := range a.Batches {
		_ = record.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool { // likewise
			if at >= m.at && found < 0 {
				found = r.Stamp
			}
			return found < 0
		})
	}
	return found, found >= 0
}

// groupNumbers are those by which groups are sorted; false: it is not known.
var groupNumbers = map[string]func(*Group) (float64, bool){
	"lag":     func(g *Group) (float64, bool) { return number(g.Lag) },
	"lag_ms":  func(g *Group) (float64, bool) { return number(g.LagMs) },
	"change":  func(g *Group) (float64, bool) { return number(g.Change) },
	"members": func(g *Group) (float64, bool) { return number(&g.MemberCount) },
}

var groupTexts = map[string]func(*Group) string{"name": func(g *Group) string { return g.Name },
	"protocol": func(g *Group) string { return string(g.Protocol) }, "state": func(g *Group) string { return g.State }}

// GroupFilter selects and sorts consumer groups.
type GroupFilter struct {
	Protocol string `query:"protocol" enum:"kafka,rocketmq"`
	Name     string `query:"name" empty:"ok" doc:"a part of the name"`
	Topic    string `query:"topic" doc:"a topic that the group reads"`
	State    string `query:"state" doc:"the group's state, such as stable or empty"`
	Type     string `query:"type" enum:"classic,consumer,share"`
	Sort     string `query:"sort" doc:"a field, with the prefix - for descending order"`
	Paging
}

// FindGroups returns a page of the matching groups that the viewer may see, without their members and partitions.
func FindGroups(all []Group, v *Viewer, q GroupFilter) (*Page[*Group], error) {
	var found []*Group
	total := 0
	for i := range all {
		g := &all[i]
		if !v.SeesGroup(g.Name) {
			continue
		}
		total++
		if differs(q.Protocol, string(g.Protocol)) || q.State != "" && !strings.EqualFold(q.State, g.State) ||
			differs(q.Type, g.Type) || q.Topic != "" && !slices.Contains(g.Topics, q.Topic) ||
			!strings.Contains(strings.ToLower(g.Name), strings.ToLower(q.Name)) {
			continue
		}
		short := g.For(v)
		short.Members, short.Partitions = nil, nil
		found = append(found, short)
	}
	if err := sortBy(found, q.Sort, groupTexts, groupNumbers); err != nil {
		return nil, err
	}
	return Cut(q.Paging, found, total), nil
}
