package rocketmq

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

const neverChecked = wire.PropCheckImmunity + "\x01100000\x02"

// takeOver returns a new front end that replaces the running ones.
func (s *served) takeOver(t *testing.T) *served {
	s.sim.fronts = nil
	return s.beside(t, Options{})
}

func TestTransactionsAreNotCheckedBeforeTheirOpsAreRead(t *testing.T) {
	s, r := transactional(t)
	s.failOn("read", topology.OpTopic)
	r.decide(r.prepare("committed", ""), nil, wire.Success)
	r.prepare("open", "")
	s.sleep(7 * time.Second)
	equal(t, "a check was sent", r.pipe().readable(), false)
	s.broker.Fail(nil)
	check := r.next()
	equal(t, "checked transaction", check.Str("msgId"), "open")
}

func TestSuccessorSkipsWhatHasEndedBehindAnOpenTransaction(t *testing.T) {
	const ended = 100
	s, r := transactional(t)
	r.prepare("orphan", neverChecked)
	for range ended {
		r.decide(r.prepare("ended", "padding\x01"+strings.Repeat("x", 8<<10)+"\x02"), rollback, wire.Success)
	}
	r.prepare("recent", neverChecked)
	s.sleep(2 * time.Duration(saveInterval))
	recordsRead := func() int {
		clear(s.trans.at)
		s.trans.tick(s.broker.Now())
		s.broker.Idle()
		read := s.trans.at[topology.HomeGroup(1)].unsaved
		s.wantOpen(t, "orphan recent")
		return read
	}
	if read := recordsRead(); read == 0 || read > ended/10 {
		t.Errorf("the successor read %d records for 2 open transactions", read)
	}

	half, op := s.brokerQueue(topology.HalfTopic).Name, s.brokerQueue(topology.OpTopic).Name
	s.broker.Truncate(half, ended+2)
	s.broker.Truncate(op, ended)
	s.broker.Idle()
	if read := recordsRead(); read > ended/10 {
		t.Errorf("the successor read %d records after an unclean shutdown that lost none", read)
	}

	nodes := slices.Clone(s.broker.Cluster().Nodes())
	nodes[0].Disk++
	s.broker.SetNodes(nodes)
	equal(t, "records read with another cluster's snapshot", recordsRead(), 2*ended+2)
}

func TestSuccessorsFindExactlyTheOpenTransactions(t *testing.T) {
	for _, version := range []int{core.CompactStateVersion - 1, core.CompactStateVersion} {
		s, r := transactional(t)
		s.broker.SetVersion(version)
		random, open := rand.New(rand.NewPCG(1, 2)), map[string]fields{}
		for step := range 600 {
			ids := slices.Sorted(maps.Keys(open))
			switch n := random.IntN(20); {
			case n < 7 || len(ids) < 2:
				id := itoa(1000 + step)
				open[id] = r.prepare(id, neverChecked)
			case n < 14:
				id := ids[random.IntN(len(ids))]
				r.decide(open[id], rollback, wire.Success)
				delete(open, id)
			case n < 16:
				s.sim.advance(time.Second)
			case n < 17: // the reader of ops falls behind
				s.failOn("read", topology.OpTopic)
			case n < 18: // or gets ahead
				s.failOn("read", topology.HalfTopic+"/")
				for range 2 {
					half := r.prepare("early op", neverChecked)
					op := opFor(half["tranStateTableOffset"].(int64), 0, 0, wire.Host{})
					s.deliver(topology.OpTopic, topology.HomeGroup(1), 0, op, func(error) {})
				}
				s.sim.advance(time.Second)
				s.broker.Fail(nil)
			default:
				s.broker.Fail(nil)
				s = s.takeOver(t)
				s.wantOpen(t, strings.Join(ids, " "))
			}
		}
		half, _ := s.offsets.get(halfGroup, s.brokerQueue(topology.HalfTopic))
		equal(t, "the position has advanced", half > 0, true)
		equal(t, "a snapshot is stored", len(s.offsets.snapshots) > 0, version == core.CompactStateVersion)
	}
}

func TestSnapshotIsDiscardedIfItsOpsAreLost(t *testing.T) {
	s, r := transactional(t)
	r.prepare("orphan", neverChecked)
	r.decide(r.prepare("ended", neverChecked), rollback, wire.Success)
	r.decide(r.prepare("reopened", neverChecked), rollback, wire.Success)
	s.sleep(2 * time.Duration(saveInterval))
	s.broker.Truncate(s.brokerQueue(topology.OpTopic).Name, 1)
	s.takeOver(t).wantOpen(t, "orphan reopened")
}
