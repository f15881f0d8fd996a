package operator

import (
	"context"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/service/monitor"
)

// coordinatorWait is how long a report waits for this node's transaction coordinators.
const coordinatorWait = 2 * time.Second

var transactionStates = map[txn.State]string{txn.Ongoing: monitor.TransactionOpen,
	txn.PrepareCommit: monitor.TransactionCommitting, txn.PrepareAbort: monitor.TransactionAborting}

// MayBlock reports whether a transactional producer has ever used the cluster.
func (m *Monitor) MayBlock() bool { return m.cfg.Topics.Get(topics.TransactionState) != nil }

// Transactions reports the transactions that this node coordinates, the uncommitted records in the partitions that it
// leads, and the clients that wait for such records.
func (m *Monitor) Transactions(ctx context.Context) (r monitor.TransactionReport, err error) {
	state := m.cfg.Topics.Get(topics.TransactionState)
	if state == nil {
		return r, nil
	}
	r.Coordinators, r.Fetches = len(state.Partitions), m.cfg.BlockedFetches()
	if r.Writes, err = m.openWrites(ctx); err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, coordinatorWait)
	defer cancel()
	var incomplete []txn.Description
	incomplete, r.Answered = m.cfg.Transactions.Incomplete(ctx)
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

func (m *Monitor) openWrites(ctx context.Context) (all []monitor.OpenWrite, err error) {
	var led []core.StreamID
	names := map[core.StreamID]txn.Partition{}
	for _, t := range m.cfg.Topics.All() {
		for i, part := range t.Partitions {
			if s := part.Stream.Load(); s != nil && s.Leader == m.cfg.Node.ID() {
				led, names[s.ID] = append(led, s.ID), txn.Partition{Topic: t.Name, Index: int32(i)}
			}
		}
	}
	open, err := m.cfg.Transactions.OpenProducers(ctx, led)
	for id, producers := range open {
		for _, p := range producers {
			all = append(all, monitor.OpenWrite{Stream: id, Topic: names[id].Topic, Partition: int(names[id].Index),
				Producer: monitor.Producer{ID: p.Producer, Epoch: p.Epoch}, First: p.Open, Written: int64(p.Stamp)})
		}
	}
	return all, err
}

// Abort aborts a transaction through its coordinator, or a hanging one in its partition.
func (m *Monitor) Abort(ctx context.Context, id string, started int64, hanging bool) error {
	if !hanging {
		return m.cfg.Transactions.Abort(ctx, id, core.Stamp(started))
	}
	topic, rest, _ := strings.Cut(strings.TrimPrefix(id, monitor.HangingPrefix), "/")
	indexText, producerText, _ := strings.Cut(rest, "/")
	index, badIndex := strconv.ParseInt(indexText, 10, 32)
	producer, badProducer := strconv.ParseInt(producerText, 10, 64)
	if s := m.cfg.Topics.Get(topic).Stream(int32(index)); s != nil && badIndex == nil && badProducer == nil {
		return m.cfg.Transactions.AbortHanging(ctx, s, producer, core.Stamp(started))
	}
	return &core.Error{Op: "abort transaction", Name: id, Kind: core.NotExist}
}
