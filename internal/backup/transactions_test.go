package backup

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/service/auth/authtest"
)

// TestOffsetIsNotAheadOfTransactionalResults lets an application take a step before each call of a backup. It commits a
// transaction with its result, and then its consumer's offset. An offset without its result would skip that input.
func TestOffsetIsNotAheadOfTransactionalResults(t *testing.T) {
	const results, offsets = "kafka/results/0", consumerOffsets + "0"
	synctest.Test(t, func(t *testing.T) {
		for idleCalls := range 12 {
			c := newCluster(t)
			c.editNodes(func(n *core.NodeInfo) { n.Witness = !n.Self })
			for _, name := range []string{results, offsets} {
				c.define(core.Definition{Name: name, Policy: core.Single(core.FlushEach)})
			}
			calls, number := 0, 0
			c.before = func(call) error {
				if calls++; calls <= idleCalls {
					return nil
				}
				batch := newBatch(0, fmt.Sprint(number))
				record.SetProducer(batch, 1, 0, int32(number), true)
				for _, b := range [][]byte{batch, record.NewMarker(record.Commit, 1, 0, 0, core.Stamp(number+1))} {
					txn := &core.TxnAppend{Begin: true, Marker: core.Offset(2*number - 1)}
					authtest.Must(0, c.append(core.Append{Stream: c.id(results), Batch: b, Txn: txn})[0])
				}
				authtest.Must(0, c.append(core.Append{Stream: c.id(offsets), Batch: newBatch(0, fmt.Sprint(number))})[0])
				number++
				return nil
			}

			count := map[string]int64{}
			for _, s := range c.backup(Choice{}).Streams {
				count[s.Name] = s.Records
			}
			if count[offsets] > count[results] || idleCalls == 0 && count[offsets] == 0 {
				t.Errorf("start after %d calls: the backup has %d offsets and %d results", idleCalls, count[offsets], count[results])
			}
		}
	})
}

// TestTransactionsAreBackedUpWhole lets two producers take a few steps before each call of a backup. Each transaction
// has one record in every partition, and its markers arrive one at a time.
func TestTransactionsAreBackedUpWhole(t *testing.T) {
	const partitions = 5
	name := func(partition int) string { return fmt.Sprint("kafka/ledger/", partition) }
	type producer struct {
		step    int // all records of a transaction, and then all its markers
		markers [partitions]core.Offset
	}
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(20) {
			random, c := rand.New(rand.NewPCG(3, seed)), newCluster(t)
			c.editNodes(func(n *core.NodeInfo) { n.Witness = !n.Self })
			for p := range partitions {
				c.define(core.Definition{Name: name(p), Policy: core.Single(core.FlushEach)})
			}
			var producers [2]producer
			var ends [partitions]core.Offset
			advance := func(id int) {
				x := &producers[id]
				number, p, ending := x.step/(2*partitions), x.step%partitions, x.step/partitions%2 == 1
				batch := record.NewMarker(record.Commit, int64(id), 0, 0, core.Stamp(number+1))
				if !ending {
					batch = newBatch(0, fmt.Sprint(id, "-", number))
					record.SetProducer(batch, int64(id), 0, int32(number), true)
				}
				txn := &core.TxnAppend{Begin: true, Marker: cmp.Or(x.markers[p], -1)}
				authtest.Must(0, c.append(core.Append{Stream: c.id(name(p)), Batch: batch, Txn: txn})[0])
				if ending {
					x.markers[p] = ends[p]
				}
				x.step, ends[p] = x.step+1, ends[p]+1
			}
			for range partitions + 1 { // the first transaction is committed, but has only one of its markers
				advance(0)
			}
			c.before = func(call) error {
				for range random.IntN(8) {
					advance(random.IntN(len(producers)))
				}
				return nil
			}

			target, records := restored(t, c.backup(Choice{})), map[string]int{"0-0": 0}
			for p := range partitions {
				target.eachRecord(name(p), func(_ core.Offset, r *core.Record) { records[string(r.Value)]++ })
			}
			for transaction, n := range records {
				if n != partitions {
					t.Errorf("seed %d: transaction %s has %d of its %d records", seed, transaction, n, partitions)
				}
			}
		}
	})
}
