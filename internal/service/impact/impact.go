package impact

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/reconcile"
	"trine/internal/service/operation"
)

const (
	// countTimeout limits the counting for one plan. A partition that is down must not prevent its topic's deletion.
	countTimeout = 3 * time.Second
	// Concurrency is the number of partitions whose leaders are queried at once.
	Concurrency = 64
)

// Item is the change of one object.
type Item struct {
	operation.Change
	Puts   []core.Change         // the preview of its transaction
	Plan   func(*front.Tx) error // adds the change to a transaction; only Preview and Commit need it
	Record audit.Record
}

// Preview sets Puts to what Plan would commit now.
func (item *Item) Preview(c front.Cluster) (err error) {
	item.Puts, err = front.Preview(c, item.Plan)
	return err
}

// SetAll records the differences between two sets of settings, sorted by name.
func (item *Item) SetAll(from, to map[string]string) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(from)), maps.Keys(to))
	slices.Sort(names)
	quoteEmpty := func(settings map[string]string, name string) string {
		if value, set := settings[name]; set && value == "" {
			return `""`
		}
		return settings[name]
	}
	for _, name := range slices.Compact(names) {
		item.Set(name, quoteEmpty(from, name), quoteEmpty(to, name))
	}
}

// Assess fills in the fields Messages, Uncounted, Replicas and Survives of each item.
func Assess(ctx context.Context, c front.Core, items ...*Item) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	tolerance := ToleranceOf(c.Cluster().Nodes())
	var counters errgroup.Group
	counters.SetLimit(Concurrency)
	var mu sync.Mutex // guards Messages and Uncounted
	for _, item := range items {
		survives := func(p core.Policy) {
			if n := tolerance(p); item.Survives == nil || n < *item.Survives {
				item.Survives = &n
			}
		}
		for _, put := range item.Puts {
			if put.Define != nil {
				survives(put.Define.Policy)
			}
			s := c.Streams().Lookup(put.Stream)
			if s == nil {
				continue
			}
			if put.Alter != nil && put.Alter.Policy != nil {
				survives(*put.Alter.Policy)
				item.Replicas += max(0, min(len(s.Members), s.Policy.Copies)-put.Alter.Policy.Copies)
			}
			if put.Alter == nil || shortens(s.Keep, put.Alter.Keep) {
				counters.Go(func() error {
					n, exact := deleted(ctx, c, s, put.Alter)
					mu.Lock()
					defer mu.Unlock()
					item.Messages, item.Uncounted = item.Messages+n, item.Uncounted || !exact
					return nil
				})
			}
		}
	}
	_ = counters.Wait() // a failure is reported as Uncounted
}

// ToleranceOf returns a function that tells how many node failures a healthy stream with a policy tolerates.
func ToleranceOf(nodes []core.NodeInfo) func(core.Policy) int {
	outlook, known := forecast.NewOutlook(nodes), map[core.Policy]int{}
	storing, _ := reconcile.StorageNodes(nodes)
	witness := slices.IndexFunc(nodes, func(n core.NodeInfo) bool { return n.Witness })
	return func(p core.Policy) int {
		if _, ok := known[p]; !ok {
			s := &core.Stream{Definition: core.Definition{Policy: p}}
			if witness >= 0 && p.Raft() && min(p.Copies, storing) == 2 {
				s.Witness = core.Member{Node: nodes[witness].Node, Disk: nodes[witness].Disk}
			}
			known[p] = outlook.Promise(s, nil).Full
		}
		return known[p]
	}
}

// shortens reports whether a new retention, which may be nil, can delete a message that the old one keeps.
func shortens(from core.Keep, to *core.Keep) bool {
	return to != nil && (reconcile.Lengthen(*to, from) != *to || to.Tier.Discard && !from.Tier.Discard)
}

// deleted counts the messages that an alteration, or else the removal of the stream, deletes at once. exact is false if
// that number is unknown, or if a shorter retention may delete the remaining messages early.
func deleted(ctx context.Context, c front.Core, s *core.Stream, alter *core.Alteration) (n int64, exact bool) {
	if s.Leader == 0 || ctx.Err() != nil {
		return 0, false
	}
	if s.Queue != nil {
		info, err := front.Await(ctx, func(done func(core.QueueInfo, error)) { c.Queue().Inspect(s.ID, done) })
		return info.Messages(), err == nil
	}
	start, end, err := Bounds(ctx, c.Log(), s)
	if err != nil {
		return 0, false
	}
	stored := start.Gap.Count(start.Offset, end)
	if alter == nil || stored == 0 {
		return stored, true
	}
	if alter.Keep.MsMax == 0 {
		return 0, false
	}
	kept, err := find(ctx, c.Log(), core.Find{Stream: s.ID, Kind: core.FindStamp, Stamp: max(0, alter.Keep.Cutoff(c.Cluster().Now()))})
	switch {
	case err != nil:
		return 0, false
	case kept.Offset < 0:
		return stored, true
	}
	return start.Gap.Count(start.Offset, max(start.Offset, kept.Offset)), false
}

// Bounds asks the leader of a stream for its start, which includes its gap, and for its end.
func Bounds(ctx context.Context, log front.Log, s *core.Stream) (start core.Found, end core.Offset, err error) {
	if start, err = find(ctx, log, core.Find{Stream: s.ID, Kind: core.FindStart}); err != nil {
		return start, 0, err
	}
	last, err := find(ctx, log, core.Find{Stream: s.ID, Kind: core.FindEnd})
	return start, last.Offset, err
}

func find(ctx context.Context, log front.Log, f core.Find) (core.Found, error) {
	return front.Await(ctx, func(done func(core.Found, error)) { log.Find(f, done) })
}

// Deletion returns the change that deletes a topic, followed by one for each share that ends with it.
func Deletion(topic operation.Change, shares *sharing.Book) []operation.Change {
	changes := []operation.Change{topic}
	for _, v := range shares.All() {
		if string(v.Owner) == topic.Protocol && v.Of == topic.Name {
			changes = append(changes, operation.Change{Action: operation.Delete, Kind: "share", Name: v.Name,
				Text: fmt.Sprintf("Stop sharing %s with %s as %q", topic.Object(), v.With, v.Name)})
		}
	}
	return changes
}
