package kafka

import (
	"context"
	"maps"
	"strconv"
	"strings"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/service/monitor"
)

var _ monitor.Transactor = (*Front)(nil)

// coordinatorWait is how long a report waits for this node's transaction coordinators.
const coordinatorWait = 2 * time.Second

var transactionStates = map[txn.State]string{txn.Ongoing: monitor.TransactionOpen,
	txn.PrepareCommit: monitor.TransactionCommitting, txn.PrepareAbort: monitor.TransactionAborting}

// MayBlock reports whether a transactional producer has ever used the cluster.
func (f *Front) MayBlock() bool { return f.topics.get(transactionsTopic) != nil }

// Transactions reports the transactions that this node coordinates, the uncommitted records in the partitions that it
// leads, and the clients that wait for such records.
func (f *Front) Transactions(ctx context.Context) (r monitor.TransactionReport, err error) {
	state := f.topics.get(transactionsTopic)
	if state == nil {
		return r, nil
	}
	r.Coordinators, r.Fetches = len(state.parts), f.blockedFetches.recent(f.cfg.Now().Mono)
	if r.Writes, err = f.openWrites(ctx); err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, coordinatorWait)
	defer cancel()
	var incomplete []txn.Description
	incomplete, r.Answered = f.transactions.Incomplete(ctx)
	for _, d := range incomplete {
		t := monitor.Transaction{ID: d.ID, State: transactionStates[d.State], Started: int64(d.Started),
			TimeoutMs: int64(d.TimeoutMs), Producer: &monitor.Producer{ID: d.Producer, Epoch: int32(d.Epoch)}}
		for _, p := range d.Partitions {
			t.Partitions = append(t.Partitions, monitor.TransactionPartition{Topic: p.Topic, Partition: int(p.Index)})
		}
		r.Transactions = append(r.Transactions, t)
	}
	return r, nil
}

func (f *Front) openWrites(ctx context.Context) (all []monitor.OpenWrite, err error) {
	var led []core.StreamID
	names := map[core.StreamID]txn.Partition{}
	for _, t := range f.topics.all() {
		for i, part := range t.parts {
			if s := part.stream.Load(); s != nil && s.Leader == f.self() {
				led, names[s.ID] = append(led, s.ID), txn.Partition{Topic: t.name, Index: int32(i)}
			}
		}
	}
	open, err := f.transactions.OpenProducers(ctx, led)
	for id, producers := range open {
		for _, p := range producers {
			all = append(all, monitor.OpenWrite{Stream: id, Topic: names[id].Topic, Partition: int(names[id].Index),
				Producer: monitor.Producer{ID: p.Producer, Epoch: p.Epoch}, First: p.Open, Written: int64(p.Stamp)})
		}
	}
	return all, err
}

// Abort aborts a transaction through its coordinator, or a hanging one in its partition.
func (f *Front) Abort(ctx context.Context, id string, started int64, hanging bool) error {
	if !hanging {
		return f.transactions.Abort(ctx, id, core.Stamp(started))
	}
	topic, rest, _ := strings.Cut(strings.TrimPrefix(id, monitor.HangingPrefix), "/")
	indexText, producerText, _ := strings.Cut(rest, "/")
	index, badIndex := strconv.ParseInt(indexText, 10, 32)
	producer, badProducer := strconv.ParseInt(producerText, 10, 64)
	if s := f.topics.get(topic).stream(int32(index)); s != nil && badIndex == nil && badProducer == nil {
		return f.transactions.AbortHanging(ctx, s, producer, core.Stamp(started))
	}
	return &core.Error{Op: "abort transaction", Name: id, Kind: core.NotExist}
}

// The limits of blockedFetches.
const (
	blockedFetchAge   = 30 * core.Second // clients usually fetch again after half a second
	blockedFetchesMax = 10_000
)

// blockedFetches remembers which connections recently waited for an open transaction. A group's coordinator does not
// know its members' isolation level, so this is the only evidence that a group is blocked.
type blockedFetches struct {
	mu     sync.Mutex
	last   map[fetcher]blockedFetch
	pruned core.Time
}

type fetcher struct {
	conn   uint64
	stream core.StreamID
}

type blockedFetch struct {
	monitor.BlockedFetch
	at core.Time
}

// record notes that a connection's fetch stopped at a partition's last stable offset. The connection's lock is held.
func (b *blockedFetches) record(c *Conn, stream core.StreamID, stable core.Offset) {
	key, now := fetcher{c.w.Info().ID, stream}, c.w.Now().Mono
	b.mu.Lock()
	defer b.mu.Unlock()
	if now-b.pruned > blockedFetchAge || b.last == nil {
		b.prune(now)
	}
	f, known := b.last[key]
	if !known {
		if len(b.last) >= blockedFetchesMax {
			return
		}
		f.Stream, f.Client, f.Host = stream, c.client, strings.TrimPrefix(c.clientHost(), "/")
	}
	f.Offset, f.at = stable, now
	b.last[key] = f
}

func (b *blockedFetches) prune(now core.Time) {
	if b.pruned = now; b.last == nil {
		b.last = map[fetcher]blockedFetch{}
	}
	maps.DeleteFunc(b.last, func(_ fetcher, f blockedFetch) bool { return now-f.at > blockedFetchAge })
}

func (b *blockedFetches) recent(now core.Time) (all []monitor.BlockedFetch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.prune(now)
	for _, f := range b.last {
		all = append(all, f.BlockedFetch)
	}
	return all
}
