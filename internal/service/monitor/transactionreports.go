package monitor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
)

// transactionList is the merged reports of all nodes.
type transactionList struct {
	List[Transaction]
	incomplete      bool                      // a node or coordinator did not report everything
	allCoordinators bool                      // every transaction that a coordinator knows is listed
	oldest          map[core.StreamID]Blocker // the transaction at each partition's last stable offset
	fetches         map[core.StreamID][]BlockedFetch
	unmatched       map[writeKey]Transaction // writes that belong to no listed transaction
}

type writeKey struct {
	stream   core.StreamID
	producer int64
	first    core.Offset
}

// HangingPrefix starts the ID of a hanging transaction, which continues with TOPIC/PARTITION/PRODUCER.
const HangingPrefix = "hanging/"

// ownTransactions returns the reports of this node.
func (s *Survey) ownTransactions(ctx context.Context) ([]TransactionReport, error) {
	return told(s, func(from Source) ([]TransactionReport, error) {
		t, is := from.(Transactor)
		if !is {
			return nil, nil
		}
		r, err := front.WithMajority(ctx, s.core.Cluster(), t.Transactions)
		r.Protocol, r.Node = from.Protocol(), s.core.Self().Node
		return []TransactionReport{r}, err
	})
}

func (s *Survey) askTransactions(ctx context.Context) (*transactionList, error) {
	return findTransactions(s.core.Cluster().Now, func() (List[TransactionReport], error) { return join(ctx, s, ofTransactions, s.ownTransactions) })
}

// findTransactions merges the nodes' reports, and adds the hanging transactions.
//
// Nodes report at different instants, so a short transaction can appear in a partition's report and not in its
// coordinator's. A write is hanging only if it is unmatched in three consecutive rounds: it was then open both before
// and after all coordinators of the second round were asked.
func findTransactions(clock func() core.Now, gather func() (List[TransactionReport], error)) (*transactionList, error) {
	var l *transactionList
	var suspects map[writeKey]Transaction
	for round := range 3 {
		reports, err := gather()
		if err != nil {
			return nil, err
		}
		l = mergeReports(reports, int64(clock().Wall))
		for key := range l.unmatched {
			if _, before := suspects[key]; !l.allCoordinators || round > 0 && !before {
				delete(l.unmatched, key)
			}
		}
		if suspects = l.unmatched; len(suspects) == 0 {
			break
		}
	}
	for key, t := range suspects {
		l.Items = append(l.Items, t)
		l.claimOldest(key, &t)
	}
	slices.SortFunc(l.Items, func(a, b Transaction) int { return cmp.Or(cmp.Compare(a.Started, b.Started), cmp.Compare(a.ID, b.ID)) })
	return l, nil
}

// mergeReports matches the partitions' open writes with the coordinators' transactions.
func mergeReports(reports List[TransactionReport], now int64) *transactionList {
	l := &transactionList{oldest: map[core.StreamID]Blocker{}, fetches: map[core.StreamID][]BlockedFetch{},
		unmatched: map[writeKey]Transaction{}}
	l.Silent, l.allCoordinators = reports.Silent, allCoordinatorsAnswered(reports.Items)
	l.incomplete = len(l.Silent) > 0 || !l.allCoordinators ||
		slices.ContainsFunc(reports.Items, func(r TransactionReport) bool { return r.Truncated })
	byProducer := map[int64]int{} // index in l.Items
	for _, r := range reports.Items {
		for _, t := range r.Transactions {
			t.Protocol, t.Node, t.AgeMs = r.Protocol, r.Node, max(0, now-t.Started)
			if t.Producer != nil {
				byProducer[t.Producer.ID] = len(l.Items)
			}
			l.Items = append(l.Items, t)
		}
		for _, f := range r.Fetches {
			l.fetches[f.Stream] = append(l.fetches[f.Stream], f)
		}
		for _, w := range r.Writes {
			if b, known := l.oldest[w.Stream]; !known || w.First < b.Offset {
				l.oldest[w.Stream] = Blocker{Topic: w.Topic, Partition: w.Partition, Offset: w.First}
			}
		}
	}
	for _, r := range reports.Items {
		for _, w := range r.Writes {
			key := writeKey{w.Stream, w.Producer.ID, w.First}
			if i, known := byProducer[w.Producer.ID]; known && l.Items[i].adopt(&w) {
				l.claimOldest(key, &l.Items[i])
				continue
			}
			l.unmatched[key] = Transaction{Protocol: r.Protocol, Node: r.Node, State: TransactionHanging,
				ID:      fmt.Sprintf("%s%s/%d/%d", HangingPrefix, w.Topic, w.Partition, w.Producer.ID),
				Started: w.Written, AgeMs: max(0, now-w.Written), Producer: &w.Producer,
				Partitions: []TransactionPartition{{Topic: w.Topic, Partition: w.Partition, FirstOffset: &w.First}}}
		}
	}
	return l
}

func allCoordinatorsAnswered(reports []TransactionReport) bool {
	answered, coordinators := map[int32]bool{}, 0
	for _, r := range reports {
		for _, c := range r.Answered {
			answered[c] = true
		}
		coordinators = max(coordinators, r.Coordinators)
	}
	return len(answered) >= coordinators
}

// adopt records a write of the transaction's producer, and reports whether it belongs to the transaction.
func (t *Transaction) adopt(w *OpenWrite) bool {
	for i := range t.Partitions {
		if p := &t.Partitions[i]; p.Topic == w.Topic && p.Partition == w.Partition {
			p.FirstOffset = &w.First
			return true
		}
	}
	return t.State != TransactionOpen // a decided transaction lists only the partitions that lack a marker
}

// claimOldest names t as the blocker of a partition if its write is the first uncommitted one there.
func (l *transactionList) claimOldest(write writeKey, t *Transaction) {
	if b := l.oldest[write.stream]; b.Offset == write.first {
		b.ID, b.State, b.AgeMs, b.protocol = t.ID, t.State, t.AgeMs, t.Protocol
		l.oldest[write.stream] = b
	}
}
